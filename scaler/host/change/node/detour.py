"""Let a master's node use the API server of another master, and end that.

The record has the API server that each file named before.
"""

import os
import re
from typing import Dict, List

from scaler.host.change import units
from scaler.host.change.api_start import start_relay, stop_relay
from scaler.host.change.kept_files import KeptFiles
from scaler.host.common import RECORDS
from scaler.host.programs import exit_on, systemctl
from scaler.host.read.certificates import follow_files, read_services
from scaler.host.read.components import unit_files

RECORD = "detour"
_CONTROL_PLANE = ("etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler")
_SETTING = r"""(?:\bserver"?:\s*|--master[= ]+)["']?"""


def begin(own_server: str, other_server: str, loopback: str, records: str = RECORDS) -> None:
    """Replace the URLs that match the pattern ``own_server`` by ``other_server``, and restart the services.

    For pods, which have their settings elsewhere, the address ``loopback`` is forwarded to ``other_server``.
    """
    kept = KeptFiles(RECORD, records)
    _restore_files(kept)
    if loopback:
        start_relay(loopback, other_server)
    setting = re.compile(r"(%s)(https://%s)\b" % (_SETTING, own_server), re.IGNORECASE)
    record = kept.record
    record.update(server="https://" + other_server, originals={}, services={})
    services, paths, _ = read_services(None)
    for name in sorted(set(paths).difference(_CONTROL_PLANE)):
        unit = services[name]["unit"]
        originals = (
            _find_originals(setting, [*paths[name], *(file["path"] for file in unit_files(unit))]) if unit else {}
        )
        if originals:
            record["originals"].update(originals)
            record["services"][name] = unit
    if record["services"]:
        kept.edit(record["originals"], lambda _, text: setting.sub(r"\1" + record["server"], text))
        _restart(record["services"])


def end(records: str = RECORDS) -> None:
    """Restore the files, and restart the services."""
    stop_relay()
    kept = KeptFiles(RECORD, records)
    if "server" in kept.record:
        _restore_files(kept)
        _restart(kept.record["services"])
    kept.forget()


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


def _restore_files(kept: KeptFiles) -> None:
    if "server" in kept.record:
        setting = re.compile(r"(%s)%s\b" % (_SETTING, re.escape(kept.record["server"])))
        originals = kept.record["originals"]
        kept.edit(originals, lambda path, text: setting.sub(r"\1" + originals[path], text))


def _restart(unit_by_name: Dict[str, str]) -> None:
    systemctl("daemon-reload")
    for name, unit in unit_by_name.items():
        exit_on(units.restart(name, unit)["error"])
