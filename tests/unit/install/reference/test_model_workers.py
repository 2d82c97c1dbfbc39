"""The installer of workers and nodes: which one is chosen, and how a node joins from a model."""

from __future__ import annotations

from typing import TYPE_CHECKING
from unittest.mock import Mock

import pytest

from scaler.clients.ssh import LoginError
from scaler.errors import PreflightError
from scaler.install.builds import NodeBuild
from scaler.install.installer import choose, node_installer
from scaler.install.node_access import RENEWAL_BINDING
from scaler.install.reference import binaries, bundle, node_signer
from scaler.install.reference.workers import AdoptedWorkers, ModelWorkers
from scaler.install.workers import TemplateWorkers
from scaler.model.plans import known_steps
from scaler.model.plans.plan import NodeEntries
from scaler.model.worker_model import Program
from scaler.pki import alike
from scaler.pki.certificates import new_ca
from scaler.preflight import NEXT_STEP
from scaler.workers.add import recipe as add_node
from tests.unit import examples
from tests.unit.install.reference.new_hosts import joining, source

if TYPE_CHECKING:
    from pathlib import Path


@pytest.mark.parametrize(
    ("has_model", "adopted_masters", "expected", "detaches_masters"),
    [
        (False, False, TemplateWorkers, False),
        (False, True, AdoptedWorkers, True),
        (True, False, ModelWorkers, True),
        (True, True, ModelWorkers, True),
    ],
)
def test_the_settings_choose_the_installer_of_workers(
    tmp_path: Path, *, has_model: bool, adopted_masters: bool, expected: type, detaches_masters: bool
) -> None:
    settings = examples.settings(worker_model=tmp_path if has_model else None, masters_from_reference=adopted_masters)
    workers = choose(settings).workers
    assert type(workers) is expected
    assert ("masters" in workers.detached_groups) is detaches_masters


def test_a_plan_from_a_model_has_the_steps_and_keys_that_journals_have() -> None:
    build = NodeBuild("model", source(), NodeEntries(names_on=("m1",)))
    plan = add_node.plan(examples.cluster(), examples.state(), [examples.N1], build=build)
    assert [spec.step for spec in plan.steps] == [
        "nodes_registered",
        "certificates_issued",
        "entries_added",
        "model_installed",
        "kubelet_joined",
        "join_verified",
        "daemon_pods_started",
        "traffic_started",
        "nodes_opened",
        "inventory_written",
    ]
    assert plan.to_json()["from_model"]["compared"] == "w1"
    assert all(known_steps.find(spec.step).describe(plan, examples.settings()) for spec in plan.steps)
    assert {"kubelet.service", "kube-nginx.service"} <= set(node_installer(plan).units)


def test_a_node_from_a_model_gets_certificates_and_files_but_no_token(tmp_path: Path) -> None:
    fakes = joining(tmp_path)
    given: dict[str, object] = {}
    fakes.playbooks.programs[bundle.PLAYBOOK] = lambda _host, variables, _check: given.update(variables) or ""
    for name in ("certificates_issued", "model_installed"):
        assert known_steps.find(name).apply(fakes.context, fakes.hosts) == {}
    assert {"ca.crt", "kubelet.pem", "kubelet.kubeconfig"} <= {p.name for p in fakes.context.secrets("n1").iterdir()}
    assert {"scaler_model", "scaler_claim"} <= given.keys()
    assert RENEWAL_BINDING in fakes.kube.of("ClusterRoleBinding")
    assert not fakes.kube.of("Secret")
    assert not fakes.kube.of("CertificateSigningRequest")


def test_certificates_come_from_the_ca_if_the_plan_says_so(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    fakes = joining(tmp_path, ca_key_from="m1")
    ca = new_ca("cluster", fakes.context.clock.now())
    monkeypatch.setattr(node_signer, "find_ca", lambda *_: node_signer.NodeCa(ca, "", "m1"))
    assert known_steps.find("certificates_issued").apply(fakes.context, fakes.hosts) == {}
    files = {path.name: path.read_text() for path in fakes.context.secrets("n1").iterdir()}
    assert alike.issued_by(files["kubelet.pem"], ca.certificate.decode())
    assert alike.identity(files["kubelet.pem"]) == ("system:node:n1", ["system:nodes"])
    assert not alike.key_of(ca.certificate.decode(), files.values())
    assert RENEWAL_BINDING not in fakes.kube.of("ClusterRoleBinding")


@pytest.mark.parametrize(
    ("text", "expected"),
    [
        ("rotateCertificates: true", "rotateCertificates: false"),
        ("--rotate-certificates --v=2", "--rotate-certificates=false --v=2"),
        ("--rotate-certificates=true", "--rotate-certificates=false"),
        ("--rotate-certificates=false", "--rotate-certificates=false"),
    ],
)
def test_rotation_is_turned_off_where_the_cluster_cannot_sign(text: str, expected: str) -> None:
    model = source().model.model_copy(update={"texts": {"/file": text}})
    assert bundle.without_renewal(model).texts == {"/file": expected}


def test_a_node_gets_the_models_labels_and_the_chosen_pod_cidr(tmp_path: Path) -> None:
    fakes = joining(tmp_path, pod_cidrs={"n1": "10.244.77.0/24"})
    assert known_steps.find("nodes_registered").apply(fakes.context, fakes.hosts) == {}
    node = fakes.kube.of("Node")["n1"]
    assert (node["metadata"]["labels"]["rack"], node["spec"]["podCIDR"]) == ("a", "10.244.77.0/24")


@pytest.mark.parametrize("cordoned", [True, False])
def test_a_node_stays_cordoned_if_its_reference_is(tmp_path: Path, *, cordoned: bool) -> None:
    fakes = joining(tmp_path, cordoned=cordoned)
    for name in ("nodes_registered", "nodes_opened"):
        assert known_steps.find(name).apply(fakes.context, fakes.hosts) == {}
    assert fakes.kube.of("Node")["n1"]["spec"].get("unschedulable", False) is cordoned


@pytest.mark.parametrize(("address", "joins"), [("10.0.0.11", True), ("10.9.9.9", False)])
def test_a_kubelet_joins_only_with_the_address_of_the_inventory(tmp_path: Path, address: str, *, joins: bool) -> None:
    fakes = joining(tmp_path)
    (ready,) = fakes.kube.add_node("n1", address=address)["status"]["conditions"]
    # It reported long before this step.
    ready["lastHeartbeatTime"] = "2020-01-01T00:00:00Z"
    failures = known_steps.find("kubelet_joined").apply(fakes.context, fakes.hosts)
    assert failures == {} if joins else address in failures["n1"]


def test_prefetch_reports_a_refused_login_before_it_copies_inspected_programs(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.setenv("SCALER_CACHE_DIR", str(tmp_path))
    program = Program(sha256="a" * 64)
    binaries.directory().mkdir()
    (binaries.directory() / f"{program.sha256}.needs").write_text("{}")
    model = source().model.model_copy(update={"programs": {"/bin/kubelet": program}})
    monkeypatch.setattr(ModelWorkers, "usable_model", lambda _: model)
    ssh = Mock(run=Mock(side_effect=LoginError("wrong key")), fetch=Mock(side_effect=AssertionError("copied")))
    with pytest.raises(PreflightError, match="wrong key") as refused:
        ModelWorkers(tmp_path).fetch_programs(Mock(ssh=ssh, cluster=examples.cluster()), [examples.N1], print)
    assert refused.value.hint == NEXT_STEP
