"""scaler adopt, and nodes that come and go, on clusters that are set up as other installers do it."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from tests.interface.shape import assert_keeps
from tests.lab.foreign import NAME, Foreign, adopted, changed
from tests.lab.judge import assert_cluster_works
from tests.lab.writing import SELDOM, writing

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = [pytest.mark.lab, pytest.mark.gate, pytest.mark.rotating("cluster")]

ROUTES = "/etc/systemd/system/node-routes.service"
BALANCER = "/etc/kube-lb/conf/kube-lb.conf"
# Credentials, what kubeadm itself reads, and what the installers' habits leave on workers without a use.
NOT_ALIKE = re.compile(
    r"\.(pem|crt|key)$|kubeconfig$|/etc/kubernetes/kubelet\.conf$|instance-config|^/etc/hosts$|kubeasz"
)
# Calico has to be compiled, and the change of kubeasz's masters takes longer than all the rest.
ONLY_WORKERS = "kubeasz-workers"
OPTIONS = {ONLY_WORKERS: ["--dns-cache"], LabLayout.kubeasz: ["--network=calico-vxlan", "--dns-cache"]}
# The other two are in test_workers_only.py.
OTHERS = [each for each in LabLayout if each not in {LabLayout.hard_way_2025, LabLayout.githubixx}]
LAYOUTS = [ONLY_WORKERS, *(pytest.param(each, marks=pytest.mark.long) for each in OTHERS)]


@pytest.fixture(scope="module", params=LAYOUTS)
def cluster(request: pytest.FixtureRequest, tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
    masters = ["--masters", "2"] if request.param is LabLayout.kubeasz else []
    layout = LabLayout.kubeasz if request.param == ONLY_WORKERS else request.param
    options = OPTIONS.get(request.param, [])
    with adopted(layout, tmp_path_factory.mktemp("home"), options, ["--workers", "4", *masters]) as found:
        found.put_on_standby(*sorted(found.hosts.keys() & {"m2", "n3", "n4"}))
        yield found


def test_the_inventory_has_no_credential_but_the_administrators(cluster: Foreign) -> None:
    directory = cluster.home / "prod"
    secret = re.compile(rb"PRIVATE KEY|key-data|token:")
    assert [p.name for p in directory.rglob("*") if p.is_file() and secret.search(p.read_bytes())] == [
        "admin.kubeconfig"
    ]
    assert (directory / "admin.kubeconfig").stat().st_mode & 0o077 == 0


def test_an_existing_directory_is_not_overwritten(cluster: Foreign) -> None:
    before = (cluster.home / "prod" / "hosts.yml").stat()
    code, result = cluster.adopt("prod")
    assert (code, result["error"]["kind"]) == (3, "input")
    assert "exists already" in result["error"]["message"]
    assert (cluster.home / "prod" / "hosts.yml").stat() == before


def test_the_installer_is_recognised(cluster: Foreign) -> None:
    wanted = cluster.layout.value if cluster.layout in {LabLayout.kubeasz, LabLayout.kubeadm} else None
    assert yaml.safe_load((cluster.home / "prod/group_vars/all.yml").read_text()).get("installer") == wanted


def test_a_healthy_cluster_is_healthy(cluster: Foreign) -> None:
    status = cluster.does("status")
    assert [member["healthy"] for member in status["etcd"]["members"]] == [True]
    assert status["problems"] == []


def test_only_kubeadm_keeps_its_own_way_for_masters(cluster: Foreign) -> None:
    done = cluster.scaler("remove-master", "m1", "--cluster", "prod", "--plan")
    kubeadm = cluster.layout is LabLayout.kubeadm
    assert ("kubeadm token create --print-join-command" if kubeadm else "is the last master") in done.err


@pytest.mark.long
def test_snapshots_and_all_checks_of_verify_work(cluster: Foreign) -> None:
    cluster.does("snapshot")
    assert cluster.does("verify", "n1")["passed"] == ["n1"]


def test_new_workers_equal_the_reference_node_and_leave_without_a_trace(cluster: Foreign) -> None:
    before = cluster.files()
    added = cluster.does("add-node", "n3", "n4", "--yes")
    assert (added["added"], added["plan"]["from_model"]["model"]["verified"]) == (["n3", "n4"], ["n1", "n2"])
    after, entries = cluster.files(), added["plan"]["entries"]
    new = re.compile(rf"\b(n3|n4|{cluster.hosts['n3'].address}|{cluster.hosts['n4'].address})$")
    for name in ("m1", "n1", "n2"):
        lines = changed(before[name], after[name])
        assert set(lines) == {
            path for path, on in (("/etc/hosts", "names_on"), (ROUTES, "routes_on")) if name in entries[on]
        }
        assert all(new.search(line) for each in lines.values() for line in each), lines

    of_any_host = changed(before["n3"], before["n4"])
    different = changed(*({path: general(text) for path, text in after[name].items()} for name in ("n1", "n3")))
    rest = {
        line
        for path, lines in different.items()
        if path not in of_any_host and not NOT_ALIKE.search(path)
        for line in lines
    }
    assert rest <= {"rotateCertificates: true"}, different
    assert "Client rotation is on" in cluster.shell("n3", "journalctl -u kubelet")
    old_keys = {text for text in after["n1"].values() if re.search("PRIVATE KEY|key-data|token:", text)}
    assert old_keys
    # All nodes log in to etcd with the one key of Calico.
    assert [path for path, text in after["n3"].items() if text in old_keys and "calico" not in path] == []
    nodes = json.loads(cluster.kubectl("get", "nodes", "n1", "n3", "-o", "json"))["items"]
    assert len({general(json.dumps([n["metadata"]["labels"], n["status"]["addresses"]])) for n in nodes}) == 1

    lint = cluster.does("lint")
    expiring = {each["host"] for each in lint["findings"] if each["check"] == "expiry"}
    assert expiring == (set() if cluster.layout is LabLayout.kubeadm else {"n3", "n4"})

    if cluster.layout is LabLayout.kubeasz:
        hand_over_kubeaszs_inventory(cluster, added)
    assert cluster.does("remove-node", "n2", "n4", "--max-unavailable", "2", "--yes")["removed"] == ["n2", "n4"]
    if cluster.layout is LabLayout.kubeasz:
        assert in_kubeasz(cluster) == {"etcd": ["m1"], "kube_master": ["m1"], "kube_node": ["n1", "n3"]}
        assert "n2" not in cluster.shell("m1", "cat /etc/hosts").split()
    end = cluster.files()
    assert changed(before["n4"], end["n4"]) == {}
    assert cluster.hosts["n2"].exec(["pgrep", "kubelet|pause"], check=False).out == ""
    assert not re.search(r":[68]443\b", cluster.shell("n2", "ss -ltn"))
    for name in ("n1", "n3"):
        routes = end[name].get(ROUTES, "") + cluster.shell(name, "ip route")
        assert not any(f"via {cluster.hosts[left].address}" in routes for left in ("n2", "n4"))
    assert "n4" not in end["m1"]["/etc/hosts"]
    code, result = cluster.json("adopt", "--refresh", "--name", "prod")
    assert (code, result["data"]["differences"]) == (0, [])
    assert_keeps("adopt-refresh", result)
    if cluster.layout is LabLayout.kubeasz:
        assert_cluster_works(cluster)


def hand_over_kubeaszs_inventory(cluster: Foreign, added: Any) -> None:
    """Add the lines that add-node has printed, and let scaler edit the file from now on."""
    lines = [f"{cluster.hosts[name].address} k8s_nodename='{name}'" for name in ("n3", "n4")]
    printed = [(each["action"], each["group"], each["line"]) for each in added["installer"]["lines"]]
    assert printed == [("add", "kube_node", line) for line in lines]
    assert "Do not run ezctl" in added["later"]["kubeasz"]
    assert "rotateCertificates" in added["installer"]["notes"][0]
    # An earlier adopt has recorded no installer.
    variables, path = cluster.home / "prod/group_vars/all.yml", cluster.copy_kubeasz_inventory()
    variables.write_text(re.sub(r"(?m)^installer:.*\n", "", variables.read_text()))
    code, result = cluster.json("adopt", "--refresh", "--name", "prod", "--installer-inventory", str(path))
    assert code == 0, result
    (problem,) = [each for each in cluster.does("status")["problems"] if str(path) in each["message"]]
    assert f"add to [kube_node]: {lines[0]}" in problem["next"]
    path.write_text(path.read_text().replace("[kube_node]", "\n".join(["[kube_node]", *lines])))


def in_kubeasz(cluster: Foreign) -> dict[str, list[str]]:
    """Return the hosts in each group of kubeasz's inventory that has some."""
    groups = re.findall(r"(?m)^\[(\w+)\]$([^[]*)", (cluster.home / "kubeasz-hosts").read_text())
    found = {
        group: sorted(name for name, host in cluster.hosts.items() if str(host.address) in text.split())
        for group, text in groups
    }
    return {group: hosts for group, hosts in found.items() if hosts}


@pytest.mark.long
def test_a_master_is_added_and_the_installers_master_is_removed(cluster: Foreign) -> None:
    if "m2" not in cluster.hosts:
        pytest.skip("make long changes the masters: kubeasz's here, those of other layouts in test_adopt_masters.py")
    cluster.shell("m2", "hostname spare")
    on, inventory = cluster.hosts["n1"], cluster.home / "prod"
    with writing(Lab(NAME), "masters", on=on, endpoint="127.0.0.1:6443", pace=SELDOM, inventory=inventory) as writer:
        add_the_second_master(cluster)
        repair_a_missing_backend(cluster)
        remove_the_first_master(cluster)
    assert (writer.figures["failures"], writer.figures["lost"]) == ([], []), writer.figures
    assert writer.figures["written"] > writer.figures["seconds"], writer.figures
    status = cluster.does("status")
    assert ([member["name"] for member in status["etcd"]["members"]], status["problems"]) == (["m2"], [])
    assert cluster.start_pod_and_resolve("n1")
    entries = cluster.does("add-node", "n4", "--plan")["plan"]["entries"]
    assert names("\n".join(entries["hosts"])) == {"scaler.local", "m2", "n1", "n3", "n4"}
    assert_cluster_works(cluster)


def add_the_second_master(cluster: Foreign) -> None:
    added = cluster.does("add-master", "m2", "--allow-even", "--yes")
    warnings = "\n".join(added["plan"]["warnings"])
    assert added["added"] == ["m2"]
    assert in_kubeasz(cluster) == {"etcd": ["m1", "m2"], "kube_master": ["m1", "m2"], "kube_node": ["n1", "n3"]}
    assert BALANCER in added["plan"]["balancer_files"]
    assert "m2: it keeps its host name spare" in warnings
    assert re.search(r"missing or differ on m2: .*/root/\.kube/config", warnings), warnings
    assert names(cluster.shell("m2", "cat /etc/hosts")) >= {"scaler.local", "m1", "m2", "n1", "n3"}
    assert "n2" not in names(cluster.shell("m2", "cat /etc/hosts"))
    assert cluster.shell("m2", "stat -c %a /var/lib/etcd").strip() == "700"
    alike = "sha256sum /opt/kube/bin/crictl /etc/modprobe.d/sctp.conf /etc/systemd/journald.conf.d/*k8s*"
    assert cluster.shell("m2", alike) == cluster.shell("m1", alike)


def repair_a_missing_backend(cluster: Foreign) -> None:
    before = cluster.shell("n1", f"cat {BALANCER}")
    cluster.shell("n1", f"sed -i '/{cluster.hosts['m2'].address}:6443/d' {BALANCER}; systemctl reload kube-lb")
    repaired = cluster.does("add-master", "m2", "--yes")
    assert (repaired["repaired"], BALANCER in repaired["plan"]["balancer_files"]) == (["m2"], True)
    assert cluster.shell("n1", f"cat {BALANCER}") == before
    assert "worker_connections exceed" not in cluster.shell("n1", "cat /etc/kube-lb/logs/error.log")


def remove_the_first_master(cluster: Foreign) -> None:
    m1, m2 = (cluster.hosts[name].address for name in ("m1", "m2"))
    own = [cluster.home / "prod" / name for name in ("group_vars/all.yml", "admin.kubeconfig")]
    moved = [path.read_text().replace(f"{m1}:6443", f"{m2}:6443") for path in own]
    # A client that scaler does not know; it ends with m1's API server.
    agent = f"import socket\nwhile True: socket.create_connection(('{m1}', 6443)).recv(1)"
    cluster.hosts["n1"].exec(["systemd-run", "--unit=agent", "--collect", "python3", "-c", agent])
    calico = "/etc/calico /etc/cni/net.d/calico-kubeconfig /etc/cni/net.d/calico-tls/etcd-key"
    credentials = f"find /etc/kubernetes {calico} /root/.kube /var/lib/kubelet/pki -type f 2>/dev/null || true"
    before = set(cluster.shell("m1", credentials).split())
    removed = cluster.does("remove-master", "m1", "--yes")
    assert [path.read_text() for path in own] == moved
    warnings = "\n".join(removed["plan"]["warnings"])
    assert re.search(r"n1: .*python3 of agent.service, to m1", warnings), warnings
    assert re.search(rf"n1\b.*: /root/.kube/config has server: https://{m1}:6443", warnings), warnings
    assert "no master that stays has an administrator's kubeconfig" in warnings
    assert not re.search("nginx|kube-lb", warnings), warnings
    deleted = before - set(cluster.shell("m1", credentials).split())
    assert deleted == set(removed["plan"]["seen"]["m1"]["credentials"])
    assert {"/root/.kube/config", "/etc/kubernetes/kube-scheduler.kubeconfig"} <= deleted
    assert in_kubeasz(cluster) == {"etcd": ["m2"], "kube_master": ["m2"], "kube_node": ["n1", "n3"]}
    assert "create_kctl_cfg" in removed["later"]["kubeasz"]
    assert ":6443" not in cluster.shell("m1", "ss -ltn")
    assert cluster.shell("m1", "find /var/lib/etcd -name member") == ""


def names(hosts: str) -> set[str]:
    """Return the names in the text of an /etc/hosts."""
    return {name for line in hosts.splitlines() for name in line.partition("#")[0].split()[1:]}


def general(text: str) -> str:
    """Return ``text`` without names and addresses of nodes, and their pod CIDRs."""
    return re.sub(r"\bn\d\b|10\.213\.\d+\.\d+|fd00:213::\d+|10\.244\.\d+\.0/24", "X", text)
