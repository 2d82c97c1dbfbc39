"""A new master or etcd member equals the running ones, or the plan is refused with what makes it equal."""

from __future__ import annotations

import base64
import os
import re
import subprocess
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
import yaml

from scaler.clients.local.files import write_atomically
from scaler.clients.ssh import SshResult
from scaler.control_plane.add import planning as add
from scaler.control_plane.etcd import learner, promote
from scaler.control_plane.steps import stage_master, start_control_plane, validate_apiserver
from scaler.errors import GuardError, PreflightError, StepError
from scaler.install.credentials import apiserver_subject, etcd_subject, read_pair
from scaler.model import profiles
from scaler.model.inventory import Settings
from scaler.pki.certificates import CLIENT, SERVER, CertificateSubject, issue, new_ca
from scaler.pki.names import names_in
from scaler.preflight.parity import setups, sources
from tests.fakes.clock import BEGIN
from tests.fakes.control_plane import FakeControlPlane, Machine
from tests.messages import causes, naming
from tests.namespaces import NEEDS_NAMESPACES, namespace

if TYPE_CHECKING:
    from scaler.model.plans.plan import Plan

M2 = FakeControlPlane.host("m2")
GIB = 1 << 30
ADMISSION, POLICY = "/etc/kubernetes/admission.yaml", "/etc/kubernetes/policy.yaml"
ENCRYPTION, CERTIFICATE = "/etc/kubernetes/encryption.yaml", "/etc/kubernetes/pki/apiserver.crt"
SECRET = "c2VjcmV0LXZhbHVl"
WEBHOOK = (
    "clusters:\n- cluster: {{server: 'https://{}:8443', certificate-authority: hook-ca.crt}}\nusers:\n- user: {}\n"
)


@pytest.fixture(autouse=True)
def _state(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setenv("SCALER_STATE_DIR", str(tmp_path / "state"))


@pytest.fixture
def plane(tmp_path: Path) -> FakeControlPlane:
    return FakeControlPlane(tmp_path, "m2")


def plan(plane: FakeControlPlane, variables: dict[str, Any] | None = None) -> Plan:
    """Plan the addition with more ``variables`` in the inventory."""
    variables = dict(variables or {})
    for name in ("kube_apiserver_files", "etcd_files"):
        variables[name] = {path: plane.directory / file for path, file in variables.get(name, {}).items()}
    own = {name: variables.pop(name) for name in list(variables) if name in Settings.model_fields}
    plane.context.cluster = plane.context.cluster.model_copy(update={"settings": plane.settings.model_copy(update=own)})
    hosts = [host.model_copy(update={"variables": variables}) for host in plane.new]
    prepare = add.plan_members if plane.adds_to == "etcd" else add.plan_masters
    return prepare(plane.session(), hosts, allow_even=True, progress=lambda _: None)


def refusal(plane: FakeControlPlane, variables: dict[str, Any] | None = None) -> PreflightError:
    with pytest.raises(PreflightError) as caught:
        plan(plane, variables)
    assert plane.events == []
    assert not any(plane.machines[host.name].claim for host in plane.new)
    assert SECRET not in caught.value.message + caught.value.hint
    return caught.value


def follow(plane: FakeControlPlane, error: PreflightError) -> dict[str, Any]:
    """Run the hint's commands, with an ssh that serves m1's files, and return its variables."""
    root, programs = plane.directory / "m1", plane.directory / "bin"
    for path, text in plane.machines["m1"].files.items():
        (root / path[1:]).parent.mkdir(parents=True, exist_ok=True)
        (root / path[1:]).write_text(text)
    programs.mkdir(exist_ok=True)
    (programs / "ssh").write_text(f'#!/bin/sh\nfor last; do :; done\nexec cat "{root}${{last#cat }}"\n')
    (programs / "ssh").chmod(0o755)
    for command in re.findall(r"(?m)^\(umask .*", error.hint):
        assert "root@10.0.0.1" in command
        subprocess.run(["/bin/sh", "-c", command], check=True, env={"PATH": f"{programs}:{os.environ['PATH']}"})
    lines = re.findall(r"(?m)^(?:\w+:$|  |- ).*", error.hint)
    return yaml.safe_load("\n".join(lines)) or {}


def certificate(plane: FakeControlPlane, host: str, path: str, *names: str, ca: str = "ca") -> None:
    machine = plane.machines[host]
    subject = CertificateSubject(
        host, dns=(host, f"{host}.corp.test", "localhost", *names), addresses=(machine.host.address,)
    )
    pair = issue(read_pair(plane.settings.pki_dir, ca), subject, [SERVER], BEGIN)
    machine.files |= {path: pair.certificate.decode(), path.replace(".crt", ".key"): pair.key.decode()}


def drop_in(component: str, text: str) -> dict[str, str]:
    return {f"/etc/systemd/system/{component}.service.d/site.conf": f"[Service]\n{text}\n"}


@pytest.mark.parametrize("profile", [profiles.CIS, profiles.LEGACY])
def test_a_new_master_must_get_the_profile_of_the_running_ones(tmp_path: Path, profile: str) -> None:
    plane = FakeControlPlane(tmp_path, "m2", scaler_profile=profile)
    for machine in plane.machines.values():
        machine.profile = profile
    assert not plan(plane).empty
    for machine in plane.machines.values():
        machine.profile = profiles.LEGACY if profile == profiles.CIS else profiles.CIS
    with pytest.raises(PreflightError, match="audit-policy"):
        plan(plane)


BY_HAND: dict[str, tuple[dict[str, Any], dict[str, str], str]] = {
    "a flag": ({"kube_apiserver_extra_args": {"oidc-groups-prefix": "a: b"}}, {}, "--oidc-groups-prefix: m1 has a: b"),
    "a removed flag": ({"kube_scheduler_extra_args": {"profiling": None}}, {}, "--profiling: m1 does not set it"),
    "a repeated flag": ({"kube_apiserver_extra_args": {"service-account-issuer": ["a", "b"]}}, {}, "m1 has a,b"),
    "the host's address": ({"kube_scheduler_extra_args": {"bind-address": "10.0.0.1"}}, {}, "m2 would get 127.0.0.1"),
    "the audit policy": ({}, {"/etc/kubernetes/audit-policy.yaml": "rules: []\n"}, "--audit-policy-file"),
    "the encryption key": ({}, {ENCRYPTION: f"secret: {SECRET}\n"}, f"{ENCRYPTION} on m1 has other content than"),
    "a drop-in": (
        {},
        drop_in("kube-apiserver", "Environment=HTTPS_PROXY=http://p:1"),
        "HTTPS_PROXY: m1 has http://p:1",
    ),
    "etcd's environment": ({}, drop_in("etcd", "Environment=GOGC=50"), "etcd GOGC: m1 has 50"),
    "etcd's file": ({"etcd_config": {"max-request-bytes": 10485760}}, {}, "etcd --max-request-bytes: m1 has 10485760"),
    "a file of etcd": (
        {"etcd_config": {"peer-transport-security": {"trusted-ca-file": "/etc/etcd/both.crt"}}},
        {"/etc/etcd/both.crt": "two CAs"},
        "etcd --peer-trusted-ca-file",
    ),
    "a file in a file": (
        {"kube_apiserver_extra_args": {"admission-control-config-file": ADMISSION}},
        {ADMISSION: "plugins:\n- name: PodSecurity\n  path: policy.yaml\n", POLICY: "enforce: restricted\n"},
        "--admission-control-config-file",
    ),
    "the scheduler's file": (
        {"kube_scheduler_extra_args": {"config": "/etc/kubernetes/scheduler.yaml"}},
        {"/etc/kubernetes/scheduler.yaml": "clientConnection: {kubeconfig: /etc/kubernetes/scheduler.kubeconfig}\n"},
        "kube-scheduler --config",
    ),
    "a webhook": (
        {"kube_apiserver_extra_args": {"audit-webhook-config-file": "/etc/hook/config"}},
        {"/etc/hook/config": WEBHOOK.format("hook", f"{{token: {SECRET}}}"), "/etc/hook/hook-ca.crt": "a CA"},
        "--audit-webhook-config-file",
    ),
}


@pytest.mark.parametrize("case", BY_HAND)
def test_a_change_by_hand_is_refused_and_the_hint_resolves_it(plane: FakeControlPlane, case: str) -> None:
    variables, files, expected = BY_HAND[case]
    plane.machines["m1"].variables = variables
    plane.machines["m1"].files |= files
    error = refusal(plane)
    assert expected in error.message
    assert not plan(plane, follow(plane, error)).empty
    copies = [path for path in plane.directory.rglob("*") if "m1" not in path.parts and path.is_file()]
    assert all(path.stat().st_mode & 0o077 == 0 for path in copies if SECRET in path.read_text(errors="replace"))


@pytest.mark.parametrize("changed", [ADMISSION, POLICY])
def test_a_file_of_the_inventory_that_was_changed_on_the_master_is_refused(
    plane: FakeControlPlane, changed: str
) -> None:
    texts = {ADMISSION: f"path: {POLICY}\nenforce: privileged\n", POLICY: "enforce: privileged\n"}
    variables: dict[str, Any] = {"kube_apiserver_extra_args": {"admission-control-config-file": ADMISSION}}
    plane.machines["m1"].variables = dict(variables)
    variables["kube_apiserver_files"] = {path: Path(path).name for path in texts}
    for path, text in texts.items():
        (plane.directory / Path(path).name).write_text(text, encoding="utf-8-sig", newline="\r\n")
        plane.machines["m1"].files[path] = f"# A comment.\n{text}"
    assert not plan(plane, variables).empty
    plane.machines["m1"].files[changed] = texts[changed].replace("privileged", "restricted")
    error, copy = refusal(plane, variables), plane.directory / Path(changed).name
    assert f"{changed} on m1 has other content than {copy}" in error.message
    assert follow(plane, error) == {}
    assert "privileged" in copy.with_suffix(".yaml.old").read_text()
    assert not plan(plane, variables).empty


def test_a_file_that_the_new_host_has_already_counts(plane: FakeControlPlane) -> None:
    variables = {"kube_apiserver_extra_args": {"token-auth-file": "/etc/tokens.csv"}}
    plane.machines["m1"].variables = variables
    plane.machines["m1"].files["/etc/tokens.csv"] = SECRET
    assert "m1 has /etc/tokens.csv, m2 would not" in refusal(plane, variables).message
    plane.machines["m2"].files["/etc/tokens.csv"] = SECRET
    assert not plan(plane, variables).empty


@pytest.mark.parametrize("setting", [f"HTTPS_PROXY=http://user:{SECRET}@proxy:1", f"VAULT={SECRET}"])
def test_a_secret_in_the_environment_is_not_shown(plane: FakeControlPlane, setting: str) -> None:
    plane.machines["m1"].files |= drop_in("kube-controller-manager", f"Environment={setting}")
    assert f"{setting.partition('=')[0]}=VALUE AS ON m1" in refusal(plane).hint


def test_a_flag_that_has_its_own_variable_is_resolved_with_that_one(plane: FakeControlPlane) -> None:
    plane.machines["m1"].variables = {"kube_controller_manager_extra_args": {"node-cidr-mask-size": 25}}
    assert "\npod_cidr_node_mask: 25\n" in refusal(plane).hint


def test_logging_order_and_intended_differences_are_accepted(plane: FakeControlPlane) -> None:
    flags = {"v": 6, "feature-gates": "A=true,B=true", "audit-log-maxage": 1}
    plane.machines["m1"].variables = {"kube_apiserver_extra_args": flags}
    variables: dict[str, Any] = {"kube_apiserver_extra_args": {"feature-gates": "B=true,A=true"}}
    assert refusal(plane, variables).message == "kube-apiserver --audit-log-maxage: m1 has 1, m2 would get 30"
    assert not plan(plane, {**variables, "control_plane_may_differ": ("audit-log-maxage",)}).empty


def test_a_setting_of_the_inventory_that_no_running_member_has_is_refused(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "e2", etcd=1)
    error = refusal(plane, {"etcd_config": {"election-timeout": 5000}})
    assert error.message == "etcd --election-timeout: e1 does not set it, e2 would get 5000"


def test_masters_that_differ_from_each_other_keep_the_copy_that_was_changed_by_hand(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m4", masters=3)
    plane.machines["m2"].files[ENCRYPTION] = SECRET
    error = refusal(plane)
    assert "Keep --encryption-provider-config as on m2" in error.hint
    copies = re.findall(r"root@(\S+) 'tar -chPf - (\S+)' \| .* root@(\S+)", error.hint)
    assert copies == [("10.0.0.2", ENCRYPTION, "10.0.0.1"), ("10.0.0.2", ENCRYPTION, "10.0.0.3")]
    assert f"root@10.0.0.2 'cat {ENCRYPTION}'" in error.hint


def test_a_webhook_on_each_master_may_have_that_masters_address_and_certificate(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    variables, ca = {"kube_apiserver_extra_args": {"audit-webhook-config-file": "/etc/hook"}}, new_ca("hook", BEGIN)

    def configure(name: str, user: str) -> None:
        pair = [base64.b64encode(each).decode() for each in issue(ca, CertificateSubject(user), [CLIENT], BEGIN)]
        credentials = f"{{client-certificate-data: {pair[0]}, client-key-data: {pair[1]}}}"
        plane.machines[name].files["/etc/hook"] = WEBHOOK.format(plane.host(name).address, credentials)
        plane.machines[name].variables = variables

    for name in ("m1", "m2", "m3"):
        configure(name, "auditor")
    assert not plan(plane, variables).empty
    configure("m3", "guest")
    assert "for CN=auditor from CN=hook" in refusal(plane, variables).message


def test_a_certificate_for_sni_is_needed_with_its_names(plane: FakeControlPlane) -> None:
    plane.other_flags["m1"] = {"tls-sni-cert-key": "/etc/sni.crt,/etc/sni.key:api.example.test"}
    certificate(plane, "m1", "/etc/sni.crt", "api.example.test")
    variables = follow(plane, refusal(plane))
    assert sorted(variables["kube_apiserver_files"]) == ["/etc/sni.crt", "/etc/sni.key"]
    assert not plan(plane, variables).empty
    certificate(plane, "m1", "/etc/sni.crt", "api.example.test")
    assert not plan(plane, variables).empty
    certificate(plane, "m1", "/etc/sni.crt", "api.example.test", "new.example.test")
    assert "lacks new.example.test" in refusal(plane, variables).message


def test_a_new_master_gets_the_names_of_all_running_ones_and_of_the_inventory(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2, kube_apiserver_cert_sans=["192.0.2.7", "*.Wild.test"])
    certificate(plane, "m1", CERTIFICATE, "api.example.test")
    certificate(plane, "m2", CERTIFICATE, "other.example.test")
    certificate(plane, "m1", "/etc/etcd/pki/server.crt", ca="etcd-ca")
    certificate(plane, "m2", "/etc/etcd/pki/server.crt", "etcd.example.test", ca="etcd-ca")
    assert naming("m2", "api.example.test", "scaler certs renew --all m2") in plan(plane).findings
    assert stage_master.STAGE_MASTER.apply(plane.context, plane.new) == {}
    files = plane.machines["m3"].files
    names = names_in(files[CERTIFICATE].encode())
    assert {"api.example.test", "other.example.test", "192.0.2.7", "*.wild.test"} <= names
    assert not {"m1", "m1.corp.test", "10.0.0.1", "m2"} & names
    assert "etcd.example.test" in names_in(files["/etc/etcd/pki/server.crt"].encode())


def test_a_prepared_certificate_without_a_name_of_the_running_ones_is_refused(plane: FakeControlPlane) -> None:
    certificate(plane, "m1", CERTIFICATE, "api.example.test")
    directory = plane.settings.pki_dir / "hosts" / "m2"
    directory.mkdir(parents=True)
    pair = issue(read_pair(plane.settings.pki_dir, "ca"), apiserver_subject(plane.context.cluster, M2), [SERVER], BEGIN)
    (directory / "apiserver.crt").write_bytes(pair.certificate)
    (directory / "apiserver.key").write_bytes(pair.key)
    (directory / "apiserver.key").chmod(0o600)
    error = refusal(plane)
    assert f"{directory}/apiserver.crt lacks api.example.test, which" in error.message
    assert f"issue {directory}/apiserver.crt" in error.hint
    assert "lacks api.example.test" in validate_apiserver.VALIDATE_APISERVER.apply(plane.context, [M2])["m2"]


def start_member(plane: FakeControlPlane) -> None:
    for step in (validate_apiserver.VALIDATE_APISERVER, learner.ADD_LEARNER, learner.START_LEARNER):
        assert step.apply(plane.context, [M2]) == {}


def test_a_new_member_gets_the_quota_of_the_running_ones(plane: FakeControlPlane) -> None:
    plane.etcd.all[0].quota, plane.etcd.db_size = 8 * GIB, 3 * GIB
    plane.machines["m1"].etcd_lines = f"quota-backend-bytes: {8 * GIB}\n"
    assert "action: etcd-quotas-differ" not in causes(plan(plane).findings)
    start_member(plane)
    promote.PROMOTE_MEMBER.apply(plane.context, [M2])
    assert [member.quota for member in plane.etcd.all] == [8 * GIB, 8 * GIB]


def test_a_smaller_quota_in_the_inventory_is_refused_and_a_larger_one_is_a_warning(plane: FakeControlPlane) -> None:
    plane.etcd.all[0].quota = 4 * GIB
    assert "remove quota-backend-bytes" in refusal(plane, {"etcd_config": {"quota-backend-bytes": 3 * GIB}}).hint
    larger = plan(plane, {"etcd_config": {"quota-backend-bytes": 8 * GIB}})
    assert "action: etcd-quotas-differ" in causes(larger.findings)


def test_the_smallest_quota_of_the_running_members_limits_the_database(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    plane.etcd.all[0].quota, plane.etcd.all[1].quota, plane.etcd.db_size = 8 * GIB, GIB, GIB - 1
    with pytest.raises(GuardError, match=r"more than 80% of the quota of m2 \(1024 MiB\)"):
        plan(plane)


def test_a_learner_whose_own_quota_is_too_small_is_not_promoted(plane: FakeControlPlane) -> None:
    plane.etcd.all[0].quota, plane.etcd.db_size = 8 * GIB, 3 * GIB
    start_member(plane)
    plane.etcd.all[1].quota = 2 * GIB
    with pytest.raises(StepError, match="3072 MiB, more than 80% of the learner's quota of 2048 MiB"):
        promote.PROMOTE_MEMBER.apply(plane.context, [M2])
    assert plane.etcd.voters == ["m1"]


def test_what_runs_is_compared_again_before_the_promotion_and_before_it_becomes_a_backend(
    plane: FakeControlPlane,
) -> None:
    start_member(plane)
    plane.machines["m1"].etcd_lines = "max-txn-ops: 1000\n"
    with pytest.raises(StepError, match="etcd --max-txn-ops: m1 has 1000, m2 does not set it"):
        promote.PROMOTE_MEMBER.apply(plane.context, [M2])
    plane.machines["m1"].etcd_lines = ""
    promote.PROMOTE_MEMBER.apply(plane.context, [M2])
    plane.machines["m2"].files |= drop_in("kube-scheduler", "Environment=GOGC=1")
    failures = start_control_plane.START_CONTROL_PLANE.apply(plane.context, [M2])
    assert "kube-scheduler GOGC: m1 does not set it, m2 has 1" in failures["m2"]


def test_a_prepared_certificate_needs_no_name_of_a_later_load_balancer(plane: FakeControlPlane) -> None:
    for name in ("m1", "m2"):
        subject = apiserver_subject(plane.context.cluster.model_copy(update={"loadbalancers": ()}), plane.host(name))
        pair = issue(read_pair(plane.settings.pki_dir, "ca"), subject, [SERVER], BEGIN)
        if name == "m1":
            plane.machines[name].files[CERTIFICATE] = pair.certificate.decode()
    for suffix, content in zip(("crt", "key"), pair, strict=True):
        write_atomically(plane.settings.pki_dir / f"hosts/m2/apiserver.{suffix}", content, mode=0o600)
    assert not plan(plane).empty
    assert stage_master.STAGE_MASTER.apply(plane.context, [M2]) == {}
    assert validate_apiserver.VALIDATE_APISERVER.apply(plane.context, [M2]) == {}


def test_a_master_that_is_older_than_a_load_balancer_causes_no_warning(tmp_path: Path) -> None:
    plane = FakeControlPlane(tmp_path, "m3", masters=2)
    subject = apiserver_subject(plane.context.cluster.model_copy(update={"loadbalancers": ()}), plane.host("m1"))
    pair = issue(read_pair(plane.settings.pki_dir, "ca"), subject, [SERVER], BEGIN)
    plane.machines["m1"].files[CERTIFICATE] = pair.certificate.decode()
    assert naming("m1", "--tls-cert-file") not in plan(plane).warnings


PEER, SOURCE = "/etc/etcd/pki/peer.crt", "10.0.0.200"


class TwoAddresses(FakeControlPlane):
    """The host ``sender`` connects from another address than its own."""

    sender = "m2"

    def _settings(self, machine: Machine, wanted: dict[str, Any]) -> dict[str, Any]:
        source = SOURCE if machine.host.name == self.sender else machine.host.address
        return super()._settings(machine, wanted) | {"sources": dict.fromkeys(wanted["peers"] or (), source)}


@pytest.fixture
def routed(tmp_path: Path) -> TwoAddresses:
    routed = TwoAddresses(tmp_path, "m2")
    resolves(routed, "")
    return routed


def resolves(plane: FakeControlPlane, address: str) -> None:
    answer = SshResult(0, f"{address} STREAM", "")
    plane.fakes.ssh.programs.insert(0, lambda _, argv, __: answer if argv[0] == "getent" else None)


def test_a_new_member_gets_its_source_into_its_peer_certificate(routed: TwoAddresses) -> None:
    assert not plan(routed).empty
    assert stage_master.STAGE_MASTER.apply(routed.context, routed.new) == {}
    assert SOURCE in names_in(routed.machines["m2"].files[PEER].encode())


def test_a_prepared_certificate_without_the_source_is_refused(routed: TwoAddresses) -> None:
    directory = routed.settings.pki_dir / "hosts" / "m2"
    directory.mkdir(parents=True)
    pair = issue(read_pair(routed.settings.pki_dir, "etcd-ca"), etcd_subject(M2), [SERVER, CLIENT], BEGIN)
    (directory / "etcd-peer.crt").write_bytes(pair.certificate)
    (directory / "etcd-peer.key").write_bytes(pair.key)
    (directory / "etcd-peer.key").chmod(0o600)
    message = f"m2 connects to m1 from {SOURCE}, which its peer certificate {directory}/etcd-peer.crt lacks"
    assert message in refusal(routed).message


def test_a_running_member_without_its_source_is_refused_unless_its_name_resolves_to_it(routed: TwoAddresses) -> None:
    routed.sender = "m1"
    certificate(routed, "m1", PEER, ca="etcd-ca")
    assert refusal(routed).hint.endswith("scaler certs renew --all m1")
    resolves(routed, SOURCE)
    assert not plan(routed).empty


@NEEDS_NAMESPACES
def test_the_sources_are_those_that_the_kernel_chooses() -> None:
    with namespace() as host, namespace() as other:
        host.link("eth0", f"{SOURCE}/24", other, "10.0.0.1/24")
        host.run(f"ip address add {M2.address}/24 dev eth0; ip address add 10.9.0.2/32 dev eth0")
        host.run("ip route add 10.8.0.0/16 via 10.0.0.1 src 10.9.0.2")
        setup = setups.read(host.ssh(), M2, (), peers=["10.0.0.1", "10.8.0.1", "10.7.0.1"])
        assert setup.found.sources == {"10.0.0.0/24": SOURCE, "10.0.0.1": SOURCE, "10.8.0.1": "10.9.0.2"}
        assert {SOURCE, "10.9.0.2"} <= setup.own
        assert sources.addresses(setups.read(host.ssh(), M2, (), peers=[])) == [SOURCE]
