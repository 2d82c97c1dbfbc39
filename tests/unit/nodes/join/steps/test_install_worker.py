from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ansible.playbooks import UNREACHABLE, Lost
from scaler.clients.local.files import sha256
from scaler.errors import StepError
from scaler.install import settings_record
from scaler.install.workers import POD_CIDRS, TOKEN_IDS
from scaler.nodes.join.steps import issue_credentials
from scaler.nodes.join.steps.install_worker import INSTALL_WORKER as STEP
from scaler.nodes.join.steps.install_worker import REMOVAL
from scaler.nodes.join.steps.register_nodes import REGISTER_NODES
from tests.fakes.context import RUN, Fakes, host, hosts

if TYPE_CHECKING:
    from pathlib import Path

LOST = Lost(f"{UNREACHABLE}: place the files: Failed to connect")


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    fakes = Fakes(tmp_path, hosts("n1", "n2"))
    issue_credentials.ISSUE_CREDENTIALS.apply(fakes.context, fakes.hosts)
    fakes.context[POD_CIDRS].update({"n1": "10.244.1.0/24", "n2": "10.244.2.0/24"})
    return fakes


def once(fakes: Fakes, name: str, why: str) -> list[str]:
    """Let the host's first installation fail; return the list of its tries."""
    tries: list[str] = []

    def record(playbook: str, at: str) -> str:
        if (playbook, at) != ("worker_install.yml", name):
            return ""
        tries.append(at)
        return why if len(tries) == 1 else ""

    fakes.playbooks.fail = record
    return tries


def test_every_host_has_its_own_files_and_variables(fakes: Fakes) -> None:
    assert STEP.apply(fakes.context, fakes.hosts) == {}
    for each in fakes.hosts:
        placed = fakes.playbooks.hosts[each.name]
        assert fakes.context[TOKEN_IDS][each.name] in placed.files["kubelet_bootstrap_kubeconfig"]
        variables = placed.variables
        assert variables["node_name"] == each.name
        assert variables["node_ip"] == each.address
        assert variables["node_pod_cidr"] == fakes.context[POD_CIDRS][each.name]
        assert variables["kubernetes_version"] == "1.20.2"


def test_a_host_is_claimed_for_its_node_by_run_and_ca(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    assert fakes.playbooks.hosts["n1"].variables["scaler_claim"] == {
        "cluster": "prod",
        "node": "n1",
        "run": RUN,
        "ca": sha256(fakes.context.secrets("n1") / "ca.crt"),
    }


def test_no_secret_is_a_variable(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    variables = repr(fakes.playbooks.hosts["n1"].variables)
    secrets = [each["stringData"]["token-secret"] for each in fakes.kube.of("Secret").values()]
    assert not [secret for secret in secrets if secret in variables]


@pytest.mark.parametrize("own", [{}, {"kubelet_max_pods": 50}])
def test_a_host_of_the_command_line_has_the_variables_that_all_hosts_have(tmp_path: Path, own: dict[str, Any]) -> None:
    master = host("m1", 1).model_copy(update={"variables": {"kubelet_max_pods": 200}})
    new = host("n1", 11).model_copy(update={"variables": own})
    fakes = Fakes(tmp_path, [new], masters=(master,))
    issue_credentials.ISSUE_CREDENTIALS.apply(fakes.context, [new])
    STEP.apply(fakes.context, [new])
    assert fakes.playbooks.hosts["n1"].variables["kubelet_max_pods"] == own.get("kubelet_max_pods", 200)


def test_a_host_that_fails_does_not_keep_the_other_from_its_files(fakes: Fakes) -> None:
    tries = once(fakes, "n1", "place the files: No space left on device")
    assert STEP.apply(fakes.context, fakes.hosts) == {"n1": "place the files: No space left on device"}
    assert tries == ["n1"]
    assert set(fakes.playbooks.hosts) == {"n2"}


def test_undo_resets_the_host(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    STEP.undo(fakes.context, fakes.hosts[0])
    assert set(fakes.playbooks.hosts) == {"n2"}


def test_undo_reports_an_unreachable_host(fakes: Fakes) -> None:
    STEP.apply(fakes.context, fakes.hosts)
    fakes.playbooks.fails[REMOVAL, "n1"] = LOST
    with pytest.raises(StepError, match=r"n1 .*: the host was lost"):
        STEP.undo(fakes.context, fakes.hosts[0])


def test_the_description_leaves_out_unused_roles(fakes: Fakes) -> None:
    binaries, roles = STEP.describe(fakes.context.plan, fakes.context.cluster.settings)
    assert "kubelet 1.20.2" in binaries
    assert "containerd" not in binaries
    assert "cni_plugins" not in roles
    assert "images" not in roles
    assert "routed" in roles


@pytest.mark.parametrize("case", ["init", "repeated init", "adopted"])
def test_settings_are_recorded_only_if_all_files_come_from_the_inventory(tmp_path: Path, case: str) -> None:
    fakes = Fakes(tmp_path, [host("m1", 1)], masters_from_reference=case == "adopted")
    context = fakes.context
    context.plan = context.plan.model_copy(update={"change": "init", "adds_to": "masters"})
    first_run = "an earlier run" if case == "repeated init" else RUN
    fakes.ssh.machines["m1"].files["/var/lib/scaler/worker.json"] = json.dumps({"first_run": first_run})
    for step in (REGISTER_NODES, issue_credentials.ISSUE_CREDENTIALS, STEP):
        assert step.apply(context, fakes.hosts) == {}
    recorded = fakes.kube.of("Node")["m1"]["metadata"]["annotations"].get(settings_record.ANNOTATION)
    digest = settings_record.digest(context.cluster, fakes.hosts[0], master=True)
    assert recorded == (digest if case == "init" else None)
