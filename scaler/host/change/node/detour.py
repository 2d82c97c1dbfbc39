"""Let a master's node use the API server of another master, and end that.

The record has the API server that each file named before.
"""

import os
import re
from typing import Dict, List

from scaler.host.change import files, units
from scaler.host.change.api_start import start_relay, stop_relay
from scaler.host.change.renewal import change_files
from scaler.host.common import RECORDS, Json
from scaler.host.programs import exit_on, systemctl
from scaler.host.read.certificates import follow_files, read_services
from scaler.host.read.components import unit_files
from scaler.host.read.records import load

RECORD = "detour"
_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_SETTING = r"""(?:\bserver"?:\s*|--master[= ]+)["']?"""


def begin(own_server: str, other_server: str, loopback: str, records: str = RECORDS) -> None:
    """Replace the URLs that match the pattern ``own_server`` by ``other_server``, and restart the services.

    For pods, which have their settings elsewhere, the address ``loopback`` is forwarded to ``other_server``.
    """
    _restore_files(records)
    if loopback:
        start_relay(loopback, other_server)
    setting = re.compile(r"(%s)(https://%s)\b" % (_SETTING, own_server), re.IGNORECASE)
    record: Json = {"version": 1, "own": {}, "server": "https://" + other_server, "originals": {}, "units": {}}
    services, paths, _ = read_services(None)
    for name in sorted(set(paths).difference(_CONTROL_PLANE)):
        unit = services[name]["unit"]
        originals = (
            _find_originals(setting, [*paths[name], *(file["path"] for file in unit_files(unit))]) if unit else {}
        )
        if originals:
            record["originals"].update(originals)
            record["units"][name] = unit
    if record["units"]:
        path = os.path.join(records, RECORD)
        change_files(
            record, path, sorted(record["originals"]), lambda _, text: setting.sub(r"\1" + record["server"], text)
        )
        _restart(record["units"])


def end(records: str = RECORDS) -> None:
    """Restore the files, and restart the services."""
    stop_relay()
    record = _restore_files(records)
    if record:
        _restart(record["units"])
        files.remove(os.path.join(records, RECORD))


def _find_originals(setting: "re.Pattern[str]", paths: List[str]) -> Dict[str, str]:
    """Return the own API server's URL for each of a service's files that has it."""
    originals, missing = {}, []
    for _, real, text in follow_files(paths):
        found = setting.search(text)
        if found:
            originals[real] = found.group(2)
        elif not os.path.exists(real):
            missing.append(real)
    if not originals:
        return {}
    # A kubelet that starts for the first time copies the URL of its bootstrap kubeconfig into a new file.
    return {**dict.fromkeys(missing, min(originals.values())), **originals}


def _restore_files(records: str) -> Json:
    """Restore the files of the record, and return it; empty if there is none."""
    path = os.path.join(records, RECORD)
    record = load(path)
    if record:
        setting = re.compile(r"(%s)%s\b" % (_SETTING, re.escape(record["server"])))
        originals = record["originals"]
        change_files(record, path, sorted(originals), lambda name, text: setting.sub(r"\1" + originals[name], text))
    return record


def _restart(unit_by_name: Dict[str, str]) -> None:
    systemctl("daemon-reload")
    for name, unit in unit_by_name.items():
        exit_on(units.restart(name, unit)["error"])
