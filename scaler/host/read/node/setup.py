"""Read what pods may need from a host: the settings of its runtime, programs for volumes, and name servers."""

import glob
import os
import re
from typing import Dict, Iterable, List

from scaler.host.common import SYSTEM_PATH, Json, components, digest, flag, output, processes, small_text
from scaler.host.read.services import default_environment, drop_ins, environment, text

CONFIG = "/etc/containerd/config.toml"
CERTS = "/etc/containerd/certs.d"
# CAs and logins for registries.
REGISTRY_FILES = (
    "/usr/local/share/ca-certificates/**/*.crt",
    "/etc/pki/ca-trust/source/anchors/*",
    "/var/lib/kubelet/config.json",
)
PROGRAMS = re.compile(
    r"mount\.(?!fuse3?$|.*ntfs|exfat|vmhgfs|vboxsf).+|iscsiadm|multipath|rbd|ceph-fuse|mkfs\.xfs"
    r"|containerd-shim-(?!runc-).+|runsc|crun|kata-runtime|nvidia-container-runtime"
)


def name_servers(path: str) -> List[str]:
    return re.findall(r"(?m)^[ \t]*nameserver[ \t]+([^\s#;]+)", small_text(path))


def programs() -> List[str]:
    found = set()
    for directory in filter(os.path.isdir, SYSTEM_PATH.split(":")):
        for name in filter(PROGRAMS.fullmatch, os.listdir(directory)):
            if os.access(os.path.join(directory, name), os.X_OK):
                found.add(name)
    return sorted(found)


def registry_files(directories: Iterable[str]) -> Dict[str, str]:
    """Return the digest of each file for registries, by path."""
    found = {}
    for pattern in [*REGISTRY_FILES, *(each + "/*/*" for each in directories)]:
        for path in filter(os.path.isfile, glob.glob(pattern, recursive=True)):
            found[path] = digest(path)
    return found


def has_proxy(variables: Dict[str, str]) -> bool:
    return any(value for name, value in variables.items() if name.lower() in ("http_proxy", "https_proxy"))


def configurations(path: str) -> Dict[str, str]:
    """Return the text of containerd's configuration, and of the files that it imports, by path."""
    found = {path: small_text(path)}
    imports = "".join(re.findall(r"(?m)^\s*imports\s*=\s*\[([^\]]*)", found[path]))
    for pattern in re.findall(r"[\"']([^\"']+)[\"']", imports):
        for imported in sorted(glob.glob(os.path.join(os.path.dirname(path), pattern))):
            found[imported] = small_text(imported)
    return found


def read_new(resolv_confs: List[str]) -> Json:
    """Read what a new host keeps when it joins."""
    paths = drop_ins("system/service.d", "system/containerd.service.d")
    variables = environment([(path, text(path)) for path in paths], default_environment())
    return {
        "name_servers": {path: name_servers(path) for path in resolv_confs},
        "programs": programs(),
        "files": registry_files([CERTS]),
        "has_proxy": has_proxy({name: value for name, (value, _) in variables.items()}),
    }


def read_running(resolv_confs: List[str]) -> Json:
    """Read a running node."""
    containerd = components(processes(["containerd"])).get("containerd")
    configs = configurations(flag(containerd.argv if containerd else [], "config") or CONFIG)
    directories = [CERTS]
    for paths in re.findall(r"(?m)^\s*config_path\s*=\s*[\"'](/[^\"']+)", "\n".join(configs.values())):
        directories += [os.path.normpath(each) for each in paths.split(":") if each]
    files = registry_files(directories)
    return {
        "name_servers": {path: name_servers(path) for path in resolv_confs},
        "programs": programs(),
        "files": files,
        "has_proxy": has_proxy(containerd.environment() if containerd else {}),
        "configs": configs,
        "default_config": output(containerd.program(), "config", "default") if containerd else "",
        "registry_hosts": {path: small_text(path) for path in files if path.endswith("/hosts.toml")},
    }
