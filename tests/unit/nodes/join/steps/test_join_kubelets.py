from __future__ import annotations

import threading
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.ssh import HostKeyError, SshResult
from scaler.errors import UnreachableError
from scaler.install.workers import TOKEN_IDS
from scaler.nodes.join.steps.join_kubelets import JOIN_KUBELETS as STEP
from scaler.nodes.join.steps.join_kubelets import JOIN_SECONDS
from tests.fakes.context import Fakes, hosts
from tests.fakes.kubelets import FakeKubelets, client_spec, serving_spec
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

NO_CERTIFICATE = "error trying to reach service: remote error: tls: internal error"
REFUSED = "error trying to reach service: dial tcp 10.0.0.11:10250: connect: connection refused"
TOKENS = {"n1": "aaaaa1", "n2": "aaaaa2"}


class Joining(Fakes):
    """Two nodes that are registered, with kubelets that have a token each and run."""

    def __init__(self, directory: Path) -> None:
        # Here time passes for each thread that sleeps.
        super().__init__(directory, hosts("n1", "n2"), reconnect_seconds=45)
        self.kubelets = FakeKubelets(self.kube, self.ssh, self.playbooks, self.hosts)
        for each in self.hosts:
            self.kube.add_node(each.name, ready=False, why="its kubelet has not reported yet")
            self.context[TOKEN_IDS][each.name] = TOKENS[each.name]
            self.kube.create([self._token(TOKENS[each.name])])

    def start(self) -> None:
        for each in self.hosts:
            self.kubelets.start(each.name, TOKENS[each.name])

    @staticmethod
    def _token(identity: str) -> dict[str, Any]:
        data = {"token-id": identity, "token-secret": "b" * 16}
        meta = {"name": f"bootstrap-token-{identity}", "namespace": "kube-system"}
        kind = {"apiVersion": "v1", "kind": "Secret", "type": "bootstrap.kubernetes.io/token"}
        return {**kind, "metadata": meta, "stringData": data}


@pytest.fixture
def joining(tmp_path: Path) -> Joining:
    return Joining(tmp_path)


def test_every_kubelet_joins_by_its_two_requests_and_its_token_is_deleted(joining: Joining) -> None:
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {}
    assert joining.kube.approved() == {"csr-n1-client", "csr-n1-serving", "csr-n2-client", "csr-n2-serving"}
    assert joining.kube.of("Secret") == {}


def test_a_kubelet_that_lost_its_serving_key_in_the_restart_gets_another_certificate(joining: Joining) -> None:
    def handshake(_: str) -> str:
        if "again" not in joining.kube.of("CertificateSigningRequest"):
            joining.kube.submit("again", **serving_spec("n1", joining.hosts[0].address))
        return "" if "again" in joining.kube.approved() else NO_CERTIFICATE

    joining.kube.kubelet_fails = handshake
    joining.start()
    assert STEP.apply(joining.context, joining.hosts[:1]) == {}
    assert "again" in joining.kube.approved()


def test_a_kubelet_that_does_not_listen_yet_after_its_restart_gets_its_next_certificate(joining: Joining) -> None:
    probes = []

    def handshake(name: str) -> str:
        probes.append(name)
        if len(probes) == 1:
            return REFUSED
        if "again" not in joining.kube.of("CertificateSigningRequest"):
            joining.kube.submit("again", **serving_spec("n1", joining.hosts[0].address))
        return "" if "again" in joining.kube.approved() else NO_CERTIFICATE

    joining.kube.kubelet_fails = handshake
    joining.start()
    assert STEP.apply(joining.context, joining.hosts[:1]) == {}
    assert "again" in joining.kube.approved()


def test_a_port_that_stays_closed_is_left_to_the_smoke_tests(joining: Joining) -> None:
    joining.kube.kubelet_fails = lambda _: REFUSED
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {}


def test_a_kubelet_without_a_certificate_fails_and_other_faults_are_left_to_the_smoke_tests(joining: Joining) -> None:
    joining.kube.kubelet_fails = {"n1": NO_CERTIFICATE, "n2": "no route to host"}.__getitem__
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {"n1": naming("serving certificate")}


@pytest.mark.parametrize(
    "foreign",
    [
        client_spec("n9", "zzzzz9"),
        client_spec("n9", "aaaaa1"),
        client_spec("n1", "zzzzz9"),
        client_spec("n1", "aaaaa2"),
        {**client_spec("n1", "aaaaa1"), "groups": ["system:bootstrappers"]},
        {**client_spec("n1", "aaaaa1"), "signerName": "kubernetes.io/kube-apiserver-client"},
        serving_spec("n9", "10.0.0.99"),
        serving_spec("n1", "10.0.0.99"),
        {**serving_spec("n1", "10.0.0.11"), "username": "system:node:n9"},
        {"request": "bm90IGEgcmVxdWVzdA==", "username": "system:bootstrap:aaaaa1"},
    ],
)
def test_a_foreign_request_that_is_pending_meanwhile_is_untouched(joining: Joining, foreign: dict[str, Any]) -> None:
    joining.kube.submit("foreign", **foreign)
    before = joining.kube.of("CertificateSigningRequest")["foreign"]["spec"]
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {}
    assert "foreign" not in joining.kube.approved()
    assert joining.kube.of("CertificateSigningRequest")["foreign"]["spec"] == before


def test_a_client_request_that_is_not_exactly_its_own_times_out_with_the_reason(joining: Joining) -> None:
    joining.kubelets.client = lambda name, token: {**client_spec(name, token), "usages": ["server auth"]}
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts)
    assert set(failures) == {"n1", "n2"}
    assert "no client certificate" in failures["n1"]
    assert failures["n1"] == naming("csr-n1-client", "not approved", "server auth")
    assert joining.kube.approved() == set()


def test_a_serving_request_that_is_not_exactly_its_own_times_out_with_the_reason(joining: Joining) -> None:
    joining.kubelets.serving = lambda name, _: serving_spec(name, "10.0.0.250")
    joining.kubelets.why = ""
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts[:1])
    assert "10.0.0.250" in failures["n1"]
    assert "csr-n1-serving" not in joining.kube.approved()


@pytest.mark.parametrize(
    ("condition", "state"),
    [
        ({"type": "Approved", "status": "True"}, "has no certificate, its state is Approved"),
        ({"type": "Denied", "message": "by hand"}, "has no certificate, its state is Denied: by hand"),
        ({"type": "Failed", "message": "no signer"}, "has no certificate, its state is Failed: no signer"),
    ],
)
def test_a_request_that_somebody_decided_and_nobody_signed_times_out_with_its_state(
    joining: Joining, condition: dict[str, str], state: str
) -> None:
    joining.kube.signs = False
    joining.start()
    joining.kube.of("CertificateSigningRequest")["csr-n1-client"]["status"]["conditions"] = [condition]
    failures = STEP.apply(joining.context, joining.hosts[:1])
    assert failures["n1"] == naming("client certificate", "60 s", "csr-n1-client", state)


def test_an_approved_request_that_no_controller_signs_times_out_with_its_state(joining: Joining) -> None:
    joining.kube.signs = False
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts)
    assert joining.kube.approved() == {"csr-n1-client", "csr-n2-client"}
    assert failures["n2"] == naming("csr-n2-client", "no certificate", "Approved")


def test_a_kubelet_that_sends_no_request_fails_before_the_deadline_with_its_log(joining: Joining) -> None:
    joining.ssh.machines["n1"].log = "kubelet: cannot parse its config"
    failures = STEP.apply(joining.context, joining.hosts)
    assert "no client certificate" in failures["n1"]
    assert failures["n1"].endswith("journalctl -u kubelet.service on n1: kubelet: cannot parse its config")
    assert joining.clock.monotonic() < JOIN_SECONDS


def test_a_failed_host_does_not_stop_the_other(joining: Joining) -> None:
    joining.kubelets.start("n2", TOKENS["n2"])
    assert set(STEP.apply(joining.context, joining.hosts)) == {"n1"}
    assert joining.kube.of("Secret") == {}


def test_a_kubelet_has_joined_only_when_its_serving_certificate_is_signed(joining: Joining) -> None:
    joining.kube.on_approved.append(lambda _: setattr(joining.kube, "signs", False))
    joining.kubelets.start("n1", TOKENS["n1"])
    failures = STEP.apply(joining.context, joining.hosts[:1])
    assert "its request csr-n1-serving has no certificate, its state is Approved" in failures["n1"]


def test_a_report_from_before_the_join_does_not_count(joining: Joining) -> None:
    joining.start()
    stale = {"type": "Ready", "status": "True", "lastHeartbeatTime": "2026-03-01T01:00:00Z", "message": "old"}

    def old_report() -> None:
        joining.kube.of("Node")["n1"]["status"]["conditions"] = [stale]

    joining.kube.before_get.append(old_report)
    assert set(STEP.apply(joining.context, joining.hosts)) == {"n1"}


def test_the_timeouts_message_names_a_cni_that_is_not_ready(joining: Joining) -> None:
    joining.kubelets.ready = lambda *_: False
    joining.kubelets.why = "container runtime network not ready: cni plugin not initialized"
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts)
    assert failures["n1"] == naming("not Ready", "120 s", joining.kubelets.why)


def test_the_timeouts_message_names_the_network_pod_that_does_not_start(joining: Joining) -> None:
    joining.kubelets.ready = lambda *_: False
    joining.start()
    joining.kube.pod_starts = lambda _: False
    joining.kube.add_pod("calico-node-x", "n1", "DaemonSet/calico-node", hostNetwork=True)
    joining.kube.add_pod("log-agent-x", "n1", "DaemonSet/log-agent")
    failures = STEP.apply(joining.context, joining.hosts)
    assert failures["n1"] == naming("calico-node-x", "not Ready", "Pending")
    assert ("log-agent" in failures["n1"], "calico" in failures["n2"]) == (False, False)


def test_reads_the_network_pods_of_all_failed_hosts_at_once_after_deleting_the_tokens(
    joining: Joining, monkeypatch: pytest.MonkeyPatch
) -> None:
    both_hosts = threading.Barrier(2, timeout=30)

    def time_out(*_: object) -> list[str]:
        assert joining.kube.of("Secret") == {}
        both_hosts.wait()
        raise UnreachableError("the API does not answer")

    monkeypatch.setattr("scaler.nodes.join.steps.join_kubelets.agent_problems", time_out)
    joining.kubelets.ready = lambda *_: False
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {"n1": naming("not Ready"), "n2": naming("not Ready")}


def test_a_host_that_dies_fails_before_the_deadline_and_the_others_join(joining: Joining) -> None:
    joining.ssh.machines["n1"].unreachable = True
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts)
    assert set(failures) == {"n1"}
    assert "SSH does not answer" in failures["n1"]
    assert joining.clock.monotonic() < JOIN_SECONDS


def test_a_host_that_dies_after_it_got_its_certificate_fails_before_the_deadline(joining: Joining) -> None:
    joining.kubelets.ready = lambda name, _: name == "n2"
    restarted = joining.ssh.machines["n1"].restarted

    def dies() -> SshResult:
        output = restarted()
        joining.ssh.machines["n1"].unreachable = True
        return output

    joining.ssh.machines["n1"].restarted = dies
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts)
    assert set(failures) == {"n1"}
    assert failures["n1"].startswith("the host died while joining")
    assert joining.clock.monotonic() < JOIN_SECONDS


def test_a_host_that_is_unreachable_for_a_moment_joins(joining: Joining) -> None:
    restarted = joining.ssh.machines["n1"].restarted
    away = [UnreachableError("n1: it reboots")] * 3

    def returns() -> SshResult:
        if away:
            raise away.pop()
        return restarted()

    joining.ssh.machines["n1"].restarted = returns
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {}


def test_the_restart_is_repeated_on_a_host_that_is_shutting_down(joining: Joining) -> None:
    restarted = joining.ssh.machines["n1"].restarted
    refusals = [SshResult(1, "", "Refusing operation, shutdown is in progress")] * 2
    joining.ssh.machines["n1"].restarted = lambda: refusals.pop() if refusals else restarted()
    joining.start()
    assert STEP.apply(joining.context, joining.hosts) == {}


def test_a_kubelet_that_does_not_restart_fails_with_systemds_message(joining: Joining) -> None:
    joining.ssh.machines["n1"].restarted = lambda: SshResult(1, "", "Unit kubelet.service not found.\n")
    joining.start()
    failures = STEP.apply(joining.context, joining.hosts[:1])
    assert "did not start with its certificate: Unit kubelet.service not found." in failures["n1"]


def test_a_changed_host_key_is_not_waited_for(joining: Joining) -> None:
    def reinstalled() -> SshResult:
        raise HostKeyError("n1: the host's key changed: it shows SHA256:other")

    joining.ssh.machines["n1"].restarted = reinstalled
    failures = STEP.apply(joining.context, joining.hosts[:1])
    assert failures["n1"].startswith("n1: the host's key changed")
    assert joining.clock.monotonic() < 5


def test_undo_leaves_the_cluster_as_it_is(joining: Joining) -> None:
    joining.start()
    before = set(joining.kube.objects)
    STEP.undo(joining.context, joining.hosts[0])
    assert set(joining.kube.objects) == before


def test_a_failed_join_names_the_unit_that_keeps_exiting(joining: Joining) -> None:
    joining.ssh.machines["n1"].crashing = {"containerd.service": "containerd: failed to load TOML"}
    assert STEP.apply(joining.context, joining.hosts)["n1"].splitlines()[1:] == [
        "containerd.service fails on n1",
        "journalctl -u containerd.service on n1: containerd: failed to load TOML",
    ]
