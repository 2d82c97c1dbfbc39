from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.clients.ansible.templates import render
from scaler.clients.ssh import SshResult
from scaler.session import session as sessions
from tests.fakes import context
from tests.fakes.session import Opened, session
from tests.fakes.ssh import FakeMachine
from tests.golden.templates import UNITS, VALUES
from tests.interface.shape import assert_keeps
from tests.messages import naming
from tests.servers.certificates import IS_CA, sign

if TYPE_CHECKING:
    from pathlib import Path

    from typer.testing import Result

    from scaler.model.inventory import Host
    from scaler.pki.certificates import Pair

KUBELET = "/etc/systemd/system/kubelet.service"
CONFIG = "/var/lib/kubelet/config.yaml"


class Hosts:
    """Hosts as scaler sets them up at one version, with what a test writes there besides."""

    def __init__(self, version: str = "1.20.2") -> None:
        self.version = version
        self.away: set[str] = set()
        self.drop_ins: dict[str, list[dict[str, str]]] = {}
        self.more_config: dict[str, str] = {}
        self.versions: dict[str, str] = {}
        self.containers: dict[str, list[dict[str, Any]]] = {}
        self.client_chains: dict[str, str] = {}

    def respond(self, host: Host, argv: list[str], _stdin: str) -> SshResult | None:
        if argv[-1] != "components.read":
            return None
        if host.name in self.away:
            return SshResult(1, "", "python3: gone")
        found = {"units": self._units(host.name), "containers": self.containers.get(host.name, []), "machine": MACHINE}
        return SshResult(0, json.dumps(found), "")

    def _units(self, host: str) -> list[dict[str, Any]]:
        values = {**VALUES, "kubernetes_version": self.version, "containerd_version": ""}
        found = []
        for component, file in UNITS.items():
            if host != "m1" and component not in {"kubelet", "kube-proxy"}:
                continue
            path = f"/etc/systemd/system/{file.partition('/')[2]}"
            more = self.drop_ins.get(host, []) if component == "kubelet" else []
            configs = {
                f"/var/lib/{name}/config.yaml": render(f"{name}/config.yaml.j2", **values)
                for name in (component,)
                if name in {"kubelet", "kube-proxy"}
            }
            if component == "kubelet":
                configs[CONFIG] += self.more_config.get(host, "")
            version = self.versions.get(component, self.version)
            files = [{"path": path, "text": render(f"{file}.j2", **values)}, *more]
            found.append({"component": component, "files": files, "configs": configs, "version": version})
            if component == "kubelet":
                found[-1]["client_chain"] = self.client_chains.get(host, "")
        return found


MACHINE = {"cgroup": 2, "kernel": "6.1.0", "containerd": "1.6.20~ds1", "runc": "1.1.5"}


@pytest.fixture
def hosts(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Hosts:
    groups = {"standby": context.hosts("n1"), "workers": (context.host("w1", 2),)}
    fake, fake_hosts = session(tmp_path, context.hosts("n1"), **groups), Hosts()
    fake.fakes.ssh.programs.append(fake_hosts.respond)
    fake.fakes.ssh.machines |= {name: FakeMachine({}) for name in fake.cluster.hosts()}
    monkeypatch.setattr(sessions, "read_cluster", lambda _: fake.cluster)
    monkeypatch.setattr(sessions, "opened", lambda _: Opened(fake))
    return fake_hosts


def invoke_cli(*argv: str) -> Result:
    return CliRunner().invoke(app, ["lint", *argv])


def findings(done: Result) -> list[tuple[str, str, int, bool, bool]]:
    envelope = json.loads(done.stdout)
    assert envelope["exit_code"] == done.exit_code
    return [(f["host"], f["file"], f["line"], f["error"], f["now"]) for f in envelope["data"]["findings"]]


def test_what_scaler_set_up_is_clean(hosts: Hosts) -> None:
    done = invoke_cli("--cluster", "prod", "--output", "json")
    assert (done.exit_code, findings(done)) == (0, [])
    assert "m1" in {c["host"] for c in json.loads(done.stdout)["data"]["components"]}
    assert hosts.version == "1.20.2"
    assert_keeps("lint", json.loads(done.stdout))


def test_three_planted_errors_are_found_with_host_and_line(hosts: Hosts) -> None:
    path = f"{KUBELET}.d/50-planted.conf"
    planted = "[Service]\nExecStart=\nExecStart=/usr/bin/kubelet --container-runtime=remote \\\n"
    planted += "  --container-runtime-endpoint=unix:///x \\\n  --seccomp-default \\\n  --feature-gates=NodeSwap=true\n"
    hosts.drop_ins["m1"] = [{"path": path, "text": planted}]
    hosts.more_config["m1"] = "clusterDns: [10.96.0.10]\n"
    done = invoke_cli("m1", "--cluster", "prod", "--output", "json")
    errors = {(host, file, line) for host, file, line, error, now in findings(done) if error and now}
    length = len(render("kubelet/config.yaml.j2", **VALUES, kubernetes_version="1.20.2").splitlines())
    assert errors == {("m1", path, 5), ("m1", path, 6)}, done.stdout
    # The planted command names no configuration any more, so that file counts for nothing.
    hosts.drop_ins["m1"] = []
    done = invoke_cli("m1", "--cluster", "prod", "--output", "json")
    assert done.exit_code == 4
    assert findings(done) == [("m1", CONFIG, length + 1, True, True)]


def test_errors_at_the_next_minor_are_reported_and_fail_only_with_for(hosts: Hosts) -> None:
    hosts.version = "1.25.3"
    hosts.drop_ins["m1"] = [
        {"path": f"{KUBELET}.d/x.conf", "text": "[Service]\nExecStart=\nExecStart=/usr/bin/kubelet --logtostderr\n"}
    ]
    done = invoke_cli("m1", "--cluster", "prod")
    assert done.exit_code == 4  # the endpoint is missing now
    hosts.drop_ins["m1"][0]["text"] += (
        "ExecStart=\nExecStart=/usr/bin/kubelet --logtostderr --container-runtime-endpoint=unix:///x\n"
    )
    done = invoke_cli("m1", "--cluster", "prod")
    assert (done.exit_code, done.stdout) == (0, naming("at 1.26", "--logtostderr", "removed"))
    done = invoke_cli("m1", "--cluster", "prod", "--for", "1.26")
    assert (done.exit_code, "✗" in done.stdout) == (4, True)


def test_an_unreadable_host_is_reported_beside_the_others(hosts: Hosts) -> None:
    hosts.away.add("m1")
    done = invoke_cli("--cluster", "prod")
    assert done.exit_code in {2, 7}
    assert done.stdout == naming("m1 not read", "units")


def test_version_skew_is_reported(hosts: Hosts) -> None:
    hosts.versions = {"kubelet": "1.21.0", "kube-scheduler": "1.20.2"}
    done = invoke_cli("m1", "--cluster", "prod", "--output", "json")
    messages = [f["message"] for f in json.loads(done.stdout)["data"]["findings"] if f["check"] == "skew"]
    assert messages == [naming("kubelet 1.21.0", "newer", "1.20.2")]
    assert done.exit_code == 4


@pytest.mark.parametrize(
    ("argv", "message"),
    [
        ([], "use --cluster, or --file"),
        (["--for", "1.99"], "--for 1.99 is not one of 1.20 to 1.37"),
        (["m9", "--cluster", "prod"], "m9 is not in"),
        (["--file", "/no/such", "--for", "1.30"], "/no/such cannot be read"),
        (["--file", "/etc/hostname"], "the version that the file is for is missing"),
        (["m1", "--file", "/etc/hostname", "--for", "1.30"], "--file is judged alone"),
        (["--file", "/etc/hosts", "--for", "1.30"], "does not show its component"),
        (["--file", "/etc/hosts", "--for", "1.30", "--component", "kubectl"], "--component kubectl is none of"),
    ],
)
def test_invalid_options_are_refused(
    hosts: Hosts, argv: list[str], message: str, monkeypatch: pytest.MonkeyPatch
) -> None:
    monkeypatch.delenv("SCALER_CLUSTER", raising=False)
    done = invoke_cli(*argv)
    assert done.exit_code == 3, hosts
    assert message in done.stderr.replace("\n", " ")


def test_the_component_of_a_file_is_detected_or_given(tmp_path: Path) -> None:
    unit, config, environment = tmp_path / "x.service", tmp_path / "x.yaml", tmp_path / "default"
    unit.write_text("[Service]\nExecStart=/usr/bin/kube-scheduler --port=0\n")
    config.write_text("apiVersion: kubescheduler.config.k8s.io/v1beta1\nkind: KubeSchedulerConfiguration\n")
    environment.write_text('# --port=0\nARGS="--network-plugin=cni"\n')
    for path, more, line in ((unit, [], 2), (config, [], 1), (environment, ["--component", "kubelet"], 2)):
        done = invoke_cli("--file", str(path), "--for", "1.30", "--output", "json", *more)
        assert done.exit_code == 4
        assert (("", str(path), line, True, True)) in findings(done)


def test_only_components_with_findings_are_printed_and_all_are_counted(hosts: Hosts) -> None:
    done = invoke_cli("m1", "--cluster", "prod", "--for", "1.20")
    assert re.fullmatch(r"\d+ components, no findings\n", done.stdout)
    hosts.more_config["m1"] = "noSuchKey: 1\n"
    done = invoke_cli("m1", "--cluster", "prod", "--for", "1.20")
    assert done.stdout.startswith("m1 kubelet 1.20.2\n")
    assert re.search(r"\n\d+ components, 1 finding\n$", done.stdout)


ROOT_CA = sign("root", None, IS_CA)
KUBERNETES_CA, ETCD_CA = sign("kubernetes", ROOT_CA, IS_CA), sign("etcd", ROOT_CA, IS_CA)
NODE = sign("system:node:n1", KUBERNETES_CA)


def container(component: str, *flags: str, **cas: tuple[Pair, ...]) -> dict[str, Any]:
    """Return a static pod whose files /NAME have ``cas``."""
    files = {f"/{name}": b"".join(ca.certificate for ca in each).decode() for name, each in cas.items()}
    return {"component": component, "files": [], "argv": [component, *flags], "cas": files}


def etcd_pod(*trusted: Pair, url: str = "https://10.0.0.1:2379") -> dict[str, Any]:
    flags = (f"--listen-client-urls=http://127.0.0.1:2379,{url}", "--cert-file=/server", "--trusted-ca-file=/ca")
    return container("etcd", *flags, ca=trusted)


def signer_pod(signer: Pair) -> dict[str, Any]:
    return container("kube-controller-manager", "--cluster-signing-cert-file=/signer", signer=(signer,))


def trust_warnings(*hosts: str) -> list[str]:
    done = invoke_cli(*hosts, "--cluster", "prod", "--output", "json")
    assert done.exit_code == 0
    found = json.loads(done.stdout)["data"]["findings"]
    assert all((f["host"], f["component"], f["check"], f["now"]) == ("m1", "etcd", "trust", True) for f in found)
    return [f["message"] for f in found]


@pytest.mark.parametrize(
    ("trusted", "shared"),
    [((ETCD_CA,), []), ((ETCD_CA, KUBERNETES_CA), ["CN=kubernetes"]), ((ETCD_CA, ROOT_CA), ["CN=root"])],
)
def test_an_etcd_that_trusts_the_signer_of_kubelets_is_reported(
    hosts: Hosts, trusted: tuple[Pair, ...], shared: list[str]
) -> None:
    hosts.containers["m1"] = [etcd_pod(*trusted), signer_pod(KUBERNETES_CA)]
    assert trust_warnings() == [naming("--trusted-ca-file", "client port", "/ca", name) for name in shared]
    assert ("#give-etcd-its-own-ca" in invoke_cli("--cluster", "prod").stdout.replace("\n", "")) == bool(shared)


def test_the_signer_for_kubelets_counts_and_not_every_ca_of_the_api_server(hosts: Hosts) -> None:
    signers = ("--cluster-signing-kubelet-client-cert-file=/nodes", "--cluster-signing-kubelet-serving-cert-file=/etcd")
    hosts.containers["m1"] = [
        etcd_pod(ETCD_CA),
        container("kube-controller-manager", *signers, nodes=(KUBERNETES_CA,), etcd=(ETCD_CA,)),
        container("kube-apiserver", "--client-ca-file=/ca", ca=(KUBERNETES_CA, ETCD_CA)),
    ]
    assert trust_warnings() == []
    hosts.containers["m1"][0] = etcd_pod(KUBERNETES_CA)
    assert trust_warnings() == [naming("CN=kubernetes")]


def test_without_a_signer_the_certificate_of_a_worker_decides(hosts: Hosts) -> None:
    # Some guides give the controller manager a certificate that is no CA.
    hosts.containers["m1"] = [etcd_pod(ROOT_CA), signer_pod(sign("apiserver", KUBERNETES_CA))]
    assert trust_warnings("m1") == [naming("not checked")]
    hosts.client_chains["w1"] = (NODE.certificate + KUBERNETES_CA.certificate).decode()
    assert trust_warnings("m1") == [naming("CN=root")]


@pytest.mark.parametrize(
    ("url", "is_open"),
    [("http://0.0.0.0:2379", True), ("http://[::1]:2379", False), ("unix://etcd:0", False), ("http://[", False)],
)
def test_only_a_port_on_the_network_needs_certificates(hosts: Hosts, url: str, *, is_open: bool) -> None:
    hosts.containers["m1"] = [etcd_pod(url=url)]
    assert trust_warnings() == [naming(url, "no certificate")] * is_open
