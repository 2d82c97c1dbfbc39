"""Read what an upgrade must know of a host."""

import os
import shutil
from typing import Dict, List

from scaler.host.common import RECORDS, Json, output, read_text
from scaler.host.read.components import read as read_components
from scaler.host.read.components import version
from scaler.host.read.kept_files import RECORD, directories_named, directory_of
from scaler.host.read.records import copy_of, load, receipt_of, unedited_names


def read(files: Dict[str, List[str]], places: List[str], profile: str, records: str = RECORDS) -> Json:
    """Return the components, the state of their ``files``, and the free bytes in ``places``.

    ``profile`` is a script that prints the profile of the host's units.
    """
    paths = [path for each in files.values() for path in each if os.path.isfile(path)]
    setup = read_components()
    # A host may have another etcd or runtime, for example as a package. The kubelet depends on any containerd.
    wanted = {*files, *(["containerd"] if "kubelet" in files else [])}
    setup["units"] = [unit for unit in setup["units"] if unit["component"] in wanted]
    if "runc" in files:
        setup["machine"]["runc"] = version(files["runc"][0])
    kept_paths = set()
    for directory in directories_named("upgrade-*", records):
        kept_paths.update(load(os.path.join(directory, RECORD)).get("files", ()))
    etcd_directory = directory_of("upgrade-etcd", records)
    kept_etcd = [copy_of(path, etcd_directory) for path in paths if os.path.basename(path) == "etcd"]
    return {
        "previous_etcd": "".join(version(path) for path in kept_etcd if os.access(path, os.X_OK)),
        "setup": setup,
        "machine_id": read_text("/etc/machine-id").strip(),
        "profile": output("sh", "-c", profile).strip(),
        "foreign": [name for name in files if not receipt_of(name, records)],
        "unfinished": [name for name in files if kept_paths.intersection(files[name])],
        "edited": [path for path in paths if path not in unedited_names(os.path.realpath(path), records)],
        "free": {place: shutil.disk_usage(place).free for place in places if os.path.isdir(place)},
    }
