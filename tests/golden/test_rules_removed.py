"""Kubernetes' chains go out of iptables, in a network namespace of the test's own; every other rule stays."""

from __future__ import annotations

import shutil
from typing import TYPE_CHECKING

import pytest

from tests.golden.namespaces import Namespace, namespace
from tests.golden.privileges import UNPRIVILEGED

if TYPE_CHECKING:
    from pathlib import Path

__all__ = ["namespace"]

PROGRAMS = ("iptables-legacy", "iptables-nft", "ip6tables-legacy", "ip6tables-nft")
SERVICE, ENDPOINT = "KUBE-SVC-ERIFXISQEP7F7OF4", "KUBE-SEP-C3I2JVLTQHCEWF7B"

pytestmark = pytest.mark.skipif(
    UNPRIVILEGED or not all(shutil.which(program) for program in PROGRAMS),
    reason="takes root, and iptables with both interfaces to the kernel",
)

# As kube-proxy and the kubelet make them, chains that refer to one another, among rules of an administrator.
KUBERNETES = f"""\
*nat
:KUBE-SERVICES - [0:0]
:KUBE-NODEPORTS - [0:0]
:KUBE-POSTROUTING - [0:0]
:KUBE-MARK-MASQ - [0:0]
:{SERVICE} - [0:0]
:{ENDPOINT} - [0:0]
-A PREROUTING -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A OUTPUT -m comment --comment "kubernetes service portals" -j KUBE-SERVICES
-A POSTROUTING -m comment --comment "kubernetes postrouting rules" -j KUBE-POSTROUTING
-A KUBE-SERVICES -p tcp -m comment --comment "default/x cluster IP" -m tcp --dport 443 -j {SERVICE}
-A KUBE-SERVICES -m comment --comment "kubernetes service nodeports" -j KUBE-NODEPORTS
-A {SERVICE} -m comment --comment "default/x -> pod" -j {ENDPOINT}
-A {ENDPOINT} -j KUBE-MARK-MASQ
-A KUBE-MARK-MASQ -j MARK --set-xmark 0x4000/0x4000
COMMIT
*filter
:KUBE-FORWARD - [0:0]
-A FORWARD -g KUBE-FORWARD
-A SITE -j KUBE-FORWARD
COMMIT
"""
# As Calico, flannel and CNI's plugins make them; of these the last one's container is still there.
NETWORKS = f"""\
*nat
:cali-PREROUTING - [0:0]
:cali-fip-dnat - [0:0]
:FLANNEL-POSTRTG - [0:0]
:CNI-HOSTPORT-DNAT - [0:0]
:CNI-HOSTPORT-SETMARK - [0:0]
:CNI-HOSTPORT-MASQ - [0:0]
:CNI-DN-{"a" * 20} - [0:0]
-A PREROUTING -m comment --comment "cali:6gwbT8clXdHdC1b1" -j cali-PREROUTING
-A cali-PREROUTING -m comment --comment "cali:r6XmIziWUJsdOK6Z" -j cali-fip-dnat
-A POSTROUTING -m comment --comment "flanneld masq" -j FLANNEL-POSTRTG
-A FLANNEL-POSTRTG -m comment --comment "flanneld masq" -j RETURN
-A POSTROUTING -s 10.244.0.0/16 -m comment --comment "flanneld masq" -j RETURN
-A PREROUTING -m addrtype --dst-type LOCAL -j CNI-HOSTPORT-DNAT
-A POSTROUTING -m comment --comment "CNI portfwd requiring masquerade" -j CNI-HOSTPORT-MASQ
-A CNI-HOSTPORT-SETMARK -m comment --comment "CNI portfwd masquerade mark" -j MARK --set-xmark 0x2000/0x2000
-A CNI-HOSTPORT-DNAT -p tcp -m comment --comment "dnat name: \\"cbr0\\" id: \\"f00d\\"" -j CNI-DN-{"a" * 20}
-A CNI-DN-{"a" * 20} -p tcp -m tcp --dport 80 -j CNI-HOSTPORT-SETMARK
COMMIT
*filter
:cali-FORWARD - [0:0]
-A FORWARD -m comment --comment "cali:wUHhoiAYhphO9Mso" -j cali-FORWARD
-A FORWARD -m comment --comment "cali:mp77cMpurHhyjLrM" -j MARK --set-xmark 0x10000/0x10000
COMMIT
"""
SITE = """\
*filter
:SITE - [0:0]
:KUBE-ADMIN - [0:0]
:KUBE-SVC-OURS - [0:0]
-A INPUT
-A INPUT -p tcp -m tcp --dport 22 -m comment --comment "not for KUBE-SERVICES -j KUBE-FORWARD" -j ACCEPT
-A INPUT -j SITE
-A INPUT -j KUBE-ADMIN
-A KUBE-ADMIN -j KUBE-SVC-OURS
-A KUBE-SVC-OURS -j DROP
COMMIT
"""


def test_only_kubernetes_chains_and_the_jumps_to_them_go(namespace: Namespace) -> None:
    before = {}
    for program in PROGRAMS:
        namespace.run(f"{program}-restore", stdin=SITE)
        before[program] = namespace.rules(program)
        namespace.run(f"{program}-restore", "--noflush", stdin=KUBERNETES)
        if program.startswith("iptables"):
            namespace.run(f"{program}-restore", "--noflush", stdin=NETWORKS)
    for _ in range(2):
        assert namespace.remove() == "[]"
        assert {program: namespace.rules(program) for program in PROGRAMS} == before


def test_ports_of_other_containers_stay(namespace: Namespace) -> None:
    namespace.run("iptables-nft-restore", stdin=NETWORKS.replace("f00d", "cafe"))
    assert namespace.remove() == "[]"
    left = "\n".join(namespace.rules("iptables-nft"))
    assert left.count("CNI-HOSTPORT-DNAT") == 3
    assert "cafe" in left
    assert "cali" not in left


@pytest.mark.long
@pytest.mark.parametrize("program", ["iptables-legacy", "iptables-nft"])
def test_no_rule_of_a_program_that_adds_some_meanwhile_is_lost(
    namespace: Namespace, program: str, tmp_path: Path
) -> None:
    namespace.run(f"{program}-restore", stdin=SITE)
    enough = tmp_path / "enough"
    adding = f"""
        i=0
        while [ $i -lt 200 ] || [ ! -e {enough} ]; do
          {program} -w -A SITE -m comment --comment rule-$i -j RETURN || exit 1
          i=$((i + 1))
          echo $i
        done"""
    adder = namespace.start("sh", "-c", adding)
    assert adder.stdout is not None
    assert adder.stdout.readline() == "1\n"
    removals = 0
    while adder.poll() is None:
        namespace.run(f"{program}-restore", "--noflush", "-w", stdin=KUBERNETES)
        assert namespace.remove() == "[]"
        removals += 1
        if removals > 1:
            enough.touch()
    assert adder.returncode == 0
    added = int(adder.stdout.read().split()[-1])
    left = "\n".join(namespace.rules(program))
    assert [number for number in range(added) if f"--comment rule-{number} " not in left] == []
    assert ":KUBE-SERVICES" not in left
