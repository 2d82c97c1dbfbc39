"""Find the kubelet's resolvConf: no pod starts without this file."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_model import WorkerModel

DEFAULT = "/etc/resolv.conf"
_FLAG = re.compile(r"""(?m)^[^#\n]*--resolv-conf[= ]\\?["']?([^\s"'\\]*)""")


def required_file(cluster: Cluster, host: Host, model: WorkerModel | None) -> str:
    """Return the file that the host must have; empty if the kubelet reads none, or if the join creates it."""
    if model:
        texts = "\n".join(model.texts.values())
        choices = [*_FLAG.findall(texts)[-1:], model.kubelet_config.get("resolvConf")]
    else:
        texts, variables = "", cluster.variables_of(host)
        flags, config = variables.get("kubelet_extra_args"), variables.get("kubelet_config")
        choices = [
            flags.get("resolv-conf") if isinstance(flags, dict) else None,
            config.get("resolvConf") if isinstance(config, dict) else None,
            variables.get("kubelet_resolv_conf") or None,
        ]
    path = next((each for each in choices if isinstance(each, str)), DEFAULT)
    created = model and (path in model.files or re.search(rf"(?m)^ExecStartPre=(.*\\\n)*.*{re.escape(path)}", texts))
    # A path with a variable is known only on the host.
    return path if re.fullmatch(r"/[^${]+", path) and not created else ""
