"""Read where the containerd that a new host already has keeps its data, and whether it has any."""

import glob
import os
import re
from typing import List, Optional

from scaler.host.common import Json, output, processes, small_text
from scaler.host.read.node.setup import CONFIG, configurations

UNIT = "containerd.service"
# The flags that override the configuration, by each of their names.
FLAGS = {"config": "config", "c": "config", "root": "root", "state": "state", "address": "address", "a": "address"}
BLOBS = "/io.containerd.content.v1.content/blobs/*/*"
CONTAINERS = "/io.containerd.runtime.v[12].*/*/*"


def parse_flags(argv: List[str]) -> Json:
    found = re.findall("\0--?(%s)[=\0]([^\0]*)" % "|".join(FLAGS), "\0".join(argv))
    return {FLAGS[name]: value for name, value in found}


def command() -> List[str]:
    """Return the command line of the unit; Docker and k3s may run a containerd of their own, which stays as it is."""
    for process in processes(["containerd"]):
        if process.unit() == UNIT and process.on_host():
            return [process.program(), *process.argv[1:]]
    started = re.findall(r"argv\[\]=(.*?) ;", output("systemctl", "show", "--property=ExecStart", UNIT))
    return started[0].split() if started else ["containerd"]


def identity(path: str) -> str:
    """Return a text that is equal for paths which a link or a bind mount makes the same."""
    if not os.path.exists(path):
        return os.path.realpath(path)
    status = os.stat(path)
    return "%d:%d" % (status.st_dev, status.st_ino)


def has_any(directory: str, pattern: str) -> bool:
    return any(glob.iglob(glob.escape(directory) + pattern))


def read(paths: List[str], imports: List[str]) -> Optional[Json]:
    """Return None without containerd. ``paths`` and ``imports`` are those of the configuration that the host gets."""
    argv = command()
    flags = parse_flags(argv)
    program = argv[0] if os.path.basename(argv[0]) == "containerd" else "containerd"
    # containerd resolves the imports and the defaults itself.
    config = output(program, *(["--config", flags["config"]] if "config" in flags else []), "config", "dump")
    if not config:
        return None
    places = dict(re.findall(r"(?m)^(root|state) = [\"'](.*)[\"']$", config), **flags)
    named = [*places.values(), *re.findall(r"(?m)^\s*address = [\"'](/.*)[\"']$", config)]
    imported = [path for each in imports for path in sorted(glob.glob(os.path.join(os.path.dirname(CONFIG), each)))]
    return {
        "flags": flags,
        # containerd 2 leaves the settings of the CRI out of its output if they have the older form.
        "configs": [config, *configurations(flags.get("config", CONFIG)).values()],
        "has_images": has_any(places.get("root", ""), BLOBS),
        "has_containers": has_any(places.get("state", ""), CONTAINERS),
        "identities": {path: identity(path) for path in (*paths, *named)},
        "imported": [small_text(path) for path in imported],
    }
