"""What holds after two workers were added at once, with a proxy in the shell and a foreign request pending."""

from __future__ import annotations

import base64
import json
import re
import subprocess
import sys
import tempfile
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import pytest

from scaler import assets
from scaler.clients.local.process import run
from scaler.lab.tools import wait_until
from scaler.pki.certificates import CertificateSubject, new_key, request
from tests.lab.conftest import NAME
from tests.lab.judge import assert_cluster_works
from tests.lab.routes import STATIC, right
from tests.pythons import OLDEST_PYTHON

if TYPE_CHECKING:
    from collections.abc import Iterator

    from tests.lab.conftest import Cluster

pytestmark = [pytest.mark.lab, pytest.mark.gate]


class Joined(NamedTuple):
    cluster: Cluster
    code: int
    envelope: dict[str, Any]
    master_before: dict[str, str]
    temporary: Path


FOREIGN = {
    "apiVersion": "certificates.k8s.io/v1",
    "kind": "CertificateSigningRequest",
    "metadata": {"name": "foreign"},
    "spec": {
        "signerName": "kubernetes.io/kube-apiserver-client-kubelet",
        "usages": ["digital signature", "client auth"],
        "request": base64.b64encode(request(new_key(), CertificateSubject("system:node:n1", "system:nodes"))).decode(),
    },
}


@pytest.fixture(scope="module")
def joined(cluster: Cluster) -> Iterator[Joined]:
    cluster.pristine()
    cluster.kubectl("delete", "csr", "--all")
    # Whoever may do all is approved by the controller manager: this one may only ask.
    asker = ("clusterrolebinding", "stranger", "--clusterrole=system:node-bootstrapper", "--user=stranger")
    cluster.kubectl("create", *asker)
    cluster.kubectl("create", "--as=stranger", "-f", "-", stdin=json.dumps(FOREIGN))
    before = cluster.processes("m1")
    nobody = f"http://{cluster.hosts['n1'].subnet[250]}:3128"
    # Short, since SSH's control sockets are in it; its own, since other runs have theirs in /tmp.
    with tempfile.TemporaryDirectory() as temporary:
        code, envelope = cluster.add("n1", "n2", HTTPS_PROXY=nobody, HTTP_PROXY=nobody, TMPDIR=temporary)
        yield Joined(cluster, code, envelope, before, Path(temporary))
    cluster.kubectl("delete", "clusterrolebinding", "stranger")


def test_both_are_added(joined: Joined) -> None:
    assert (joined.code, joined.envelope["data"]["added"]) == (0, ["n1", "n2"]), joined.envelope


def test_the_files_have_left_this_machine_once(joined: Joined) -> None:
    measures = joined.envelope["data"]["measures"]
    assert measures["payload_bytes"] == measures["downloaded_bytes"] > 10 << 20
    for name in ("n1", "n2"):
        left = joined.cluster.hosts[name].exec(["sh", "-c", "ls -d /var/cache/scaler-sent; ss -Hltn sport 10270"])
        assert left.out == ""


def test_both_are_ready_and_take_pods(joined: Joined) -> None:
    nodes = joined.cluster.nodes()
    for name in ("n1", "n2"):
        assert "Ready" in [c["type"] for c in nodes[name]["status"]["conditions"] if c["status"] == "True"]
        assert "unschedulable" not in nodes[name]["spec"]
        of_scaler = {key for key in nodes[name]["metadata"]["annotations"] if "scaler" in key}
        assert of_scaler - {"scaler.dev/from-inventory"} == {"scaler.dev/settings"}


def test_every_node_has_the_way_to_the_pods_of_every_other(joined: Joined) -> None:
    cluster, nodes = joined.cluster, [*joined.cluster.nodes()]
    wait_until(lambda: right(cluster, *nodes, protocol=STATIC), "all routes are known", timeout=15)


def test_the_inventory_has_them_and_its_comments(joined: Joined) -> None:
    text = joined.cluster.inventory.read_text()
    workers, standby = text.split("standby:")
    assert "n1:" in workers
    assert "n2:" in workers
    assert "n1:" not in standby
    assert "n3:" in standby
    before = joined.cluster.baseline.decode()
    assert re.findall("#.*", text) == re.findall("#.*", before)


def test_no_process_of_the_master_was_restarted(joined: Joined) -> None:
    assert joined.cluster.processes("m1") == joined.master_before


def test_the_bootstrap_tokens_are_deleted(joined: Joined) -> None:
    kind = "--field-selector=type=bootstrap.kubernetes.io/token"
    secrets = json.loads(joined.cluster.kubectl("get", "secrets", "-n", "kube-system", kind, "-o", "json"))["items"]
    of_runs = [base64.b64decode(secret["data"]["description"]).decode() for secret in secrets]
    assert f"scaler run {joined.envelope['data']['run']}" not in of_runs
    for name in ("n1", "n2"):
        assert "/var/lib/kubelet/bootstrap.kubeconfig" not in joined.cluster.tree(name)


def test_a_foreign_request_is_still_pending(joined: Joined) -> None:
    foreign = json.loads(joined.cluster.kubectl("get", "csr", "foreign", "-o", "json"))
    assert "conditions" not in foreign["status"]


def test_only_exact_requests_were_approved(joined: Joined) -> None:
    for csr in json.loads(joined.cluster.kubectl("get", "csr", "-o", "json"))["items"]:
        if csr["status"].get("conditions"):
            assert csr["spec"]["username"].startswith(("system:bootstrap:", "system:node:n"))


def test_no_verification_is_left(joined: Joined) -> None:
    namespaces = ["get", "namespaces", "-o", "name"]
    wait_until(lambda: "scaler-verify" not in joined.cluster.kubectl(*namespaces), "it is deleted", timeout=60)


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_a_worker_has_no_ca_key_and_no_administrators_credential(joined: Joined, host: str) -> None:
    pki = joined.cluster.where.inventory / "pki"
    secrets = [line for key in pki.glob("*.key") for line in key.read_text().splitlines()[1:2]]
    admin = (joined.cluster.where.inventory / "admin.kubeconfig").read_text()
    secrets.append(re.findall("client-key-data: (.*)", admin)[0])
    places = ["/etc", "/var/lib", "/usr/local", "/root", "/run", "/opt"]
    found = joined.cluster.hosts[host].exec(
        ["grep", "-rlF", "--exclude-dir=containerd", *(f"-e{s}" for s in secrets), *places], check=False
    )
    assert found.out == ""


def test_a_kubelets_key_is_on_its_own_host_alone(joined: Joined, tmp_path: Path) -> None:
    key = joined.cluster.hosts["n1"].exec(["cat", "/var/lib/kubelet/pki/kubelet-client-current.pem"]).out
    line = key.split("PRIVATE KEY-----")[1].strip().splitlines()[0]
    other = joined.cluster.hosts["n2"].exec(["grep", "-rlF", f"-e{line}", "/etc", "/var/lib/kubelet"], check=False)
    assert other.out == ""
    places = [str(joined.cluster.state), str(joined.cluster.where.inventory), tempfile.gettempdir()]
    # /tmp may have gigabytes, and what is older than the lab cannot have the key.
    new = ["-type", "f", "-cnewer", str(joined.cluster.where.client_key)]
    argv = ["find", *places, *new, "-exec", "grep", "-lF", f"-e{line}", "{}", "+"]
    (planted := tmp_path / "planted").write_text(line)
    assert subprocess.run(argv, capture_output=True, text=True, check=False).stdout.split() == [str(planted)]


@pytest.mark.parametrize("host", ["n1", "n2"])
def test_private_files_are_private(joined: Joined, host: str) -> None:
    tree = joined.cluster.tree(host)
    for path in ("/etc/kubernetes/kube-proxy.kubeconfig", "/var/lib/kubelet/config.yaml"):
        assert tree[path][1:] == ["0o100600", 0]


def test_the_journal_has_intents_and_outcomes_and_no_secret(joined: Joined) -> None:
    path = joined.cluster.state / NAME / "runs" / f"{joined.envelope['data']['run']}.jsonl"
    events = [json.loads(line) for line in path.read_text().splitlines()]
    assert (events[0]["kind"], events[-1]["kind"]) == ("run-started", "run-ended")
    steps = [event["step"] for event in events if event["kind"] == "step-intent"]
    assert steps == [spec["step"] for spec in events[0]["data"]["steps"]]
    assert [event["step"] for event in events if event["kind"] == "step-done"] == steps
    assert path.stat().st_mode & 0o777 == 0o600
    assert "PRIVATE" not in path.read_text()


def test_no_private_directory_is_left(joined: Joined) -> None:
    assert joined.code == 0
    assert not list(joined.temporary.iterdir())


def test_verify_passes_on_them(joined: Joined) -> None:
    done = joined.cluster.scaler("verify", "n1", "--cluster", NAME, "--output", "json")
    envelope = json.loads(done.out)
    assert done.status == 0, envelope["error"]
    (node,) = envelope["data"]["nodes"]
    assert "passed" in {each["outcome"] for each in node["checks"]}


def test_adding_them_again_changes_nothing(joined: Joined) -> None:
    def pods(name: str) -> int:
        return len({path for path in cluster.tree(name) if path.startswith("/var/lib/cni/networks/routed/10.")})

    cluster, names = joined.cluster, ("n1", "n2", "m1")
    # Only the pods of CoreDNS stay.
    stay = json.loads(cluster.kubectl("get", "pods", "-n", "kube-system", "-o", "json"))["items"]
    wait_until(
        lambda: sum(map(pods, names)) == len(stay), "the kubelets have removed the verification pods", timeout=60
    )
    text = cluster.inventory.read_bytes()
    before = {name: (cluster.tree(name), cluster.processes(name)) for name in names}
    code, envelope = cluster.add("n1", "n2")
    assert (code, envelope["data"]["changed"], envelope["data"]["present"]) == (0, False, ["n1", "n2"])
    assert {name: (cluster.tree(name), cluster.processes(name)) for name in names} == before
    assert cluster.inventory.read_bytes() == text


def test_a_playbook_by_hand_finds_nothing_to_change(joined: Joined) -> None:
    output = _by_hand(joined.cluster, "n1,n2")
    assert re.findall(r"(n\d) +: ok=\d+ +changed=0 +unreachable=0 +failed=0", output) == ["n1", "n2"], output


def test_a_playbook_by_hand_shows_what_it_would_do_and_does_not(joined: Joined) -> None:
    before = joined.cluster.tree("n3")
    output = _by_hand(joined.cluster, "n3", "--check", "--diff")
    assert "+KIND: KubeletConfiguration".lower() in output.lower()
    assert re.search(r"n3 +: ok=\d+ +changed=1 ", output), output
    assert joined.cluster.tree("n3") == before


def _by_hand(cluster: Cluster, host: str, *more: str) -> str:
    ansible = str(Path(sys.executable).with_name("ansible-playbook"))
    playbook = str(assets.PLAYBOOKS / "worker_install.yml")
    argv = [ansible, "-i", str(cluster.inventory), playbook, "--limit", host, *more]
    return run(argv, timeout=120, check=False, env={"ANSIBLE_CONFIG": str(assets.PLAYBOOKS / "ansible.cfg")}).out


@pytest.mark.skipif(not OLDEST_PYTHON, reason="no Python from 3.6 to 3.9 is installed: pyenv install 3.6")
def test_a_worker_has_joined_with_the_oldest_python_at_hand(joined: Joined) -> None:
    assert f" {OLDEST_PYTHON}." in joined.cluster.hosts["n2"].exec(["python3", "-V"]).out
    assert "n2" in joined.envelope["data"]["added"]


def test_applications_work_on_them(joined: Joined) -> None:
    assert_cluster_works(joined.cluster)
