"""Read whether cloud-init writes /etc/hosts from a template at each boot, and from which."""

import contextlib
import glob
import json
import os
import re
from typing import List

from scaler.host.common import Json, read_text

_TEMPLATE_MODES = ("true", "yes", "on", "1", "template")
# The distributions whose template has the name of their family.
_FAMILIES = {
    "debian": "ubuntu|raspberry.*",
    "redhat": "rhel|centos|fedora|rocky|(alma|cloud|euro|miracle)linux|amazon|virtuozzo",
    "suse": "opensuse.*|sle.*",
    "OpenCloudOS": "TencentOS",
}


def read(root: str = "") -> Json:
    """Return whether cloud-init ``rewrites`` the file, and the ``template``; empty if none can be changed."""
    drop_ins = sorted(glob.glob(root + "/etc/cloud/cloud.cfg.d/*.cfg"), reverse=True)
    system = [read_text(path) for path in (*drop_ins, root + "/etc/cloud/cloud.cfg")]
    if not any(system):
        return {"rewrites": False, "template": ""}
    hosts = read_text(root + "/etc/hosts")
    return {"rewrites": _rewrites(root, system, hosts), "template": _template(root, system, hosts)}


def _rewrites(root: str, system: List[str], hosts: str) -> bool:
    if os.path.exists(root + "/etc/cloud/cloud-init.disabled"):
        return False
    sources = ("", "vendor2-", "vendor-")
    instance = [read_text("%s/var/lib/cloud/instance/%scloud-config.txt" % (root, source)) for source in sources]
    modes = [_setting("manage_etc_hosts", instance + system)]
    # Newer releases record the settings of this boot, also those from the data source and the kernel's command line.
    with contextlib.suppress(ValueError):
        last_boot = json.loads(read_text(root + "/run/cloud-init/combined-cloud-config.json"))
        modes.append(str(last_boot.get("manage_etc_hosts")))
    if not any(modes):
        # The usual templates name the setting in their header.
        return "manage_etc_hosts" in hosts
    return any(mode.lower() in _TEMPLATE_MODES for mode in modes)


def _template(root: str, system: List[str], hosts: str) -> str:
    directory = _setting("templates_dir", system) or "/etc/cloud/templates"
    distro = _setting("distro", system) or "ubuntu"
    families = [family for family, members in _FAMILIES.items() if re.fullmatch(members, distro)]
    in_header = re.findall(r"/hosts\.(\w+)\.tmpl", hosts)
    for name in families or [distro, *in_header]:
        path = os.path.join(directory, "hosts.%s.tmpl" % name)
        if os.path.isfile(root + path):
            return path if os.access(root + path, os.W_OK) else ""
    return ""


def _setting(key: str, texts: List[str]) -> str:
    """Return a plain value from the first of the YAML ``texts`` that has it. A host may lack a library for YAML."""
    for text in texts:
        values = re.findall(r"""(?m)^[^#\n]*\b%s["']?[ \t]*:[ \t]*["']?([\w/.-]+)""" % key, text)
        if values:
            return str(values[-1])
    return ""
