"""What the cluster denies a removed node. tests/lab/test_removed_nodes.py shows the effect on a real API server."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING

import pytest
from cryptography.hazmat.primitives import hashes

from scaler.clients.kube import resources
from scaler.clients.ssh import SshResult
from scaler.install import node_access
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from scaler.nodes.leave.delete_nodes import DELETE_NODES
from scaler.nodes.leave.keep_out import keep_out
from scaler.pki import bundles
from scaler.pki.certificates import CLIENT, CertificateSubject, issue, new_ca
from tests.fakes.clock import BEGIN
from tests.fakes.kube import Status
from tests.fakes.leaving import leaving
from tests.messages import naming, texts

if TYPE_CHECKING:
    from pathlib import Path

    from tests.fakes.context import Fakes

POLICY, BINDING = resources.ADMISSION_POLICIES.kind, resources.ADMISSION_POLICY_BINDINGS.kind
WEBHOOK = resources.WEBHOOKS.kind


def cluster(tmp_path: Path, version: str, *, own: bool, dead: bool = False) -> Fakes:
    fakes = leaving(tmp_path, "n1")
    fakes.context.plan = fakes.context.plan.model_copy(update={"dead": ("n1",) * dead})
    fakes.kube.kubernetes, fakes.kube.cidrs = version, [f"10.244.{n}.0/24" for n in range(9)]
    node_access.allow_renewal(fakes.kube, (), create=True)
    if own:
        fakes.kube.apply([node_access.role_binding(node_access.KUBELET_API_BINDING, "role", "User", "user")])
    return fakes


def denials(fakes: Fakes) -> set[str]:
    return {kind for kind in (POLICY, BINDING, WEBHOOK) if fakes.kube.of(kind)}


def renewing(fakes: Fakes) -> set[str]:
    subjects = fakes.kube.of("ClusterRoleBinding")[node_access.RENEWAL_BINDING]["subjects"]
    return {each["name"].removeprefix("system:node:") for each in subjects}


def expression(fakes: Fakes) -> str:
    spec = fakes.kube.of(POLICY)["scaler-removed-n1"]["spec"]
    assert spec["matchConditions"][0]["expression"].endswith('"system:node:n1"')
    return str(spec["validations"][0]["expression"])


def test_a_policy_denies_the_name_and_the_others_renew_as_before(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.30.0", own=True)
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    assert (denials(fakes), expression(fakes), renewing(fakes)) == ({POLICY, BINDING}, "!(true)", {"system:nodes"})


def test_without_policies_only_the_other_nodes_may_renew(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.29.0", own=True)
    fakes.kube.add_node("not-in-the-inventory")
    fakes.kube.delete(resources.NODES, ["m1"])
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    assert denials(fakes) == {WEBHOOK}
    assert renewing(fakes) == {"m1", "n2", "w1", "not-in-the-inventory"}


@pytest.mark.parametrize("version", ["1.20.0", "1.37.0"])
def test_the_name_can_be_added_again_and_a_rollback_denies_it_again(tmp_path: Path, version: str) -> None:
    fakes = cluster(tmp_path, version, own=True)
    DELETE_NODES.apply(fakes.context, fakes.hosts)
    before = denials(fakes), renewing(fakes)
    assert REGISTER_NODES.apply(fakes.context, fakes.hosts) == {}
    assert denials(fakes) == set()
    assert renewing(fakes) & {"n1", "system:nodes"}
    REGISTER_NODES.undo(fakes.context, fakes.hosts[0])
    assert (denials(fakes), renewing(fakes)) == before


def test_a_node_is_created_once_the_api_server_has_dropped_the_webhook(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.20.0", own=True)
    DELETE_NODES.apply(fakes.context, fakes.hosts)
    refusals = [Status(500, "InternalError", f'failed calling webhook "{node_access.WEBHOOK}"')]
    fakes.kube.refuse = lambda each: refusals.pop() if refusals and each[:2] == ("create", "Node") else None
    assert REGISTER_NODES.apply(fakes.context, fakes.hosts) == {}
    assert (refusals, "n1" in fakes.kube.of("Node")) == ([], True)


def test_on_an_adopted_cluster_only_the_certificates_on_the_host_are_denied(tmp_path: Path) -> None:
    fakes, ca = cluster(tmp_path, "1.32.0", own=False), new_ca("ca", BEGIN)
    own, other = (issue(ca, CertificateSubject(user), [CLIENT], BEGIN).certificate for user in ("system:node:n1", "x"))
    files = {"/var/lib/kubelet/pki/kubelet-client-current.pem": own.decode(), "/etc/kubernetes/x.pem": other.decode()}
    answers = {"credentials.read": {"files": files}, "components.read": {"units": [], "machine": {}}}
    fakes.ssh.programs.append(lambda _, argv, __: SshResult(0, json.dumps(answers[argv[-1]]), ""))
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    digests = [bundles.certificates(each)[0].fingerprint(hashes.SHA256()).hex() for each in (own, other)]
    assert [each in expression(fakes) for each in digests] == [True, False]


def test_on_an_adopted_cluster_only_the_machine_of_a_lost_node_is_denied(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.37.0", own=False, dead=True)
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    assert json.dumps(fakes.context.plan.identities["n1"].machine_id) in expression(fakes)
    assert renewing(fakes) == {"m1", "n2", "w1"}


def test_an_older_adopted_cluster_lets_its_installer_use_the_name(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.29.0", own=False, dead=True)
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    assert (denials(fakes), renewing(fakes)) == (set(), {"m1", "n2", "w1"})


@pytest.mark.parametrize("version", ["1.20.0", "1.37.0"])
@pytest.mark.parametrize(
    ("days", "flags", "stays"), [(365, {}, True), (367, {}, False), (367, {"cluster-signing-duration": "87600h"}, True)]
)
def test_a_later_removal_deletes_a_denial_whose_certificates_have_ended(
    tmp_path: Path, version: str, days: int, flags: dict[str, str], *, stays: bool
) -> None:
    fakes = cluster(tmp_path, version, own=True)
    known, variables = fakes.context.cluster, {"kube_controller_manager_extra_args": flags}
    fakes.context.cluster = known.with_hosts([known.masters[0].model_copy(update={"variables": variables})])
    DELETE_NODES.apply(fakes.context, fakes.hosts)
    fakes.clock.sleep(days * 86400)
    keep_out(fakes.context, [known.hosts()["n2"]])
    expected = {"scaler-removed-n2", *["scaler-removed-n1"] * stays}
    assert {frozenset(fakes.kube.of(kind)) for kind in denials(fakes)} == {frozenset(expected)}


def test_a_node_that_stays_is_not_denied(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.37.0", own=True)
    fakes.kube.delete(resources.NODES, ["n1"])
    fakes.kube.add_node("n1", machine_id="another")
    assert DELETE_NODES.apply(fakes.context, fakes.hosts).keys() == {"n1"}
    assert denials(fakes) == set()


def test_a_refused_policy_does_not_stop_the_removal_of_a_host_that_is_reset(tmp_path: Path) -> None:
    fakes = cluster(tmp_path, "1.37.0", own=True)
    fakes.kube.refuse = lambda each: "not for you" if each.kind == POLICY else None
    assert DELETE_NODES.apply(fakes.context, fakes.hosts) == {}
    assert texts(fakes.context.findings) == [naming("n1", "not for you")]
