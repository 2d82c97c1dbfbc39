"""Keep permanently lost hosts away from etcd and the API server on this host."""

import os
from typing import List, Tuple

from scaler.host.change import files, units
from scaler.host.common import Json, output, read_text

UNIT = "scaler-fence.service"
_PATH = "/etc/systemd/system/" + UNIT
_TEXT = """\
# Written by scaler restore.
[Unit]
Description=Keep permanently lost hosts away from etcd and the API server
After=firewalld.service iptables.service netfilter-persistent.service nftables.service ufw.service
Before=etcd.service kube-apiserver.service

[Service]
Type=oneshot
RemainAfterExit=yes
%s
[Install]
WantedBy=multi-user.target
"""


def _commands(address: str, ports: Tuple[int, int]) -> Tuple[str, str]:
    """Return the commands that add and delete the rule for ``address``; a host may have no packet filter."""
    iptables = "ip6tables" if ":" in address else "iptables"
    if output(iptables, "-w", "-S", "INPUT"):
        rule = "INPUT -s %s -p tcp --dport %d:%d -j DROP" % (address, *ports)
        return "%s -w -I %s" % (iptables, rule), "%s -w -D %s" % (iptables, rule)
    ip, rule = "ip -6" if ":" in address else "ip", "to %s ipproto tcp sport %d-%d blackhole" % (address, *ports)
    return "%s rule add %s" % (ip, rule), "%s rule del %s" % (ip, rule)


def block(addresses: List[str], api_port: int) -> Json:
    """Drop connections to etcd and the API server from exactly ``addresses``, also after a reboot."""
    # The old API servers use each member of etcd, and a load balancer on a lost host mixes old and new API servers.
    blocked = ((2379, 2380), (api_port, api_port))
    commands = [_commands(address, ports) for address in addresses for ports in blocked]
    rules = "".join("ExecStart=/usr/bin/env %s\nExecStop=-/usr/bin/env %s\n" % each for each in commands)
    text = _TEXT % rules if rules else ""
    if read_text(_PATH) != text:
        if os.path.exists(_PATH):
            _systemctl("disable --now", UNIT)
            files.remove(_PATH)
        if text:
            files.write(_PATH, text.encode(), mode=0o644)
        _systemctl("daemon-reload")
    if text:
        _systemctl(units.start_verb(UNIT), UNIT)
    return {}


def _systemctl(*words: str) -> None:
    if units.run_job(*words):
        raise SystemExit("systemctl %s failed; see: journalctl -u %s" % (" ".join(words), UNIT))
