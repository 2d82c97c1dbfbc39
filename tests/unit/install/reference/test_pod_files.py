"""Files that the CNI configuration names or DaemonSets mount. The real script reads a directory for each host."""

from __future__ import annotations

import json
from datetime import UTC, date, datetime
from pathlib import Path
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any, cast

import pytest

from scaler.adopt.workers import Workers, with_pod_files
from scaler.clients.ssh import SshResult
from scaler.errors import PreflightError
from scaler.host.read import pod_files as script
from scaler.install.builds import NodeBuild
from scaler.install.reference import bundle, pod_files, stored
from scaler.install.reference.build import build
from scaler.install.reference.workers import ModelWorkers
from scaler.model.plans.plan import FromModel
from scaler.model.worker_model import ControlPlane, NodeValues, PodFile
from scaler.pki import alike
from scaler.pki.certificates import CLIENT, CertificateSubject, issue, new_ca
from tests.fakes.context import Fakes, host
from tests.fakes.ssh import FakeMachine, FakeSsh, request_of
from tests.messages import causes, naming
from tests.unit import examples
from tests.unit.install.reference.workers import worker

if TYPE_CHECKING:
    from scaler.model.inventory import Host

pytestmark = pytest.mark.system

HOSTS = {each.name: each for each in (host("n1", 1), host("n2", 2), host("m1", 21), host("new", 9))}
NODES = ("n1", "n2", "m1")
CERTIFICATE, KEY, CONFLIST = "/etc/calico/ssl/calico.pem", "/etc/calico/ssl/calico-key.pem", "/etc/cni/net.d/1.conflist"
NOW = datetime(2030, 1, 1, tzinfo=UTC)


def pair(name: str, *addresses: str) -> dict[str, str]:
    issued = issue(new_ca("ca", NOW), CertificateSubject(name, addresses=addresses), [CLIENT], NOW)
    return {CERTIFICATE: issued.certificate.decode(), KEY: issued.key.decode()}


SHARED = pair("calico")


class Site:
    """Nodes with Calico in etcd, and a model without ``pod_files``, as earlier releases stored it."""

    def __init__(self, top: Path) -> None:
        self.top, self.directory, self.kube = top, top / "model", Fakes(top, []).kube
        self.ssh = FakeSsh({name: FakeMachine({}) for name in HOSTS})
        self.ssh.programs.append(self._run)
        settings = examples.settings(worker_model=self.directory)
        groups = {"masters": (HOSTS["m1"],), "workers": (HOSTS["n1"], HOSTS["n2"])}
        self.cluster = examples.cluster(settings=settings, etcd=(), loadbalancers=(), standby=(), **groups)
        self.state = examples.state(*(examples.node(name, HOSTS[name].address) for name in NODES))
        self.model = build([worker(1), worker(2)], ControlPlane(network_daemonset=True, allocates_pod_cidrs=True))
        stored.write(self.directory, self.model)
        own = ["/etc/cni/net.d/calico-kubeconfig", "/etc/cni/net.d/calico-tls/etcd-key", "/var/lib/calico/mtu"]
        files = SHARED | dict.fromkeys([*own, "/var/log/calico/cni/cni.log"], "generated")
        self.write({**files, CONFLIST: json.dumps([f"ROOT{path}" for path in files])})
        for path in ("/etc/cni/net.d", "/var/lib/calico"):
            self.mount(path, read_only=False)

    def write(self, files: dict[str, str], *names: str) -> None:
        for name in names or NODES:
            for path, text in files.items():
                file = Path(f"{self.top / name}{path}")
                file.parent.mkdir(parents=True, exist_ok=True)
                file.parent.chmod(0o755)
                file.write_text(text.replace("ROOT/", f"{self.top / name}/"))
                file.chmod(0o640)

    def mount(self, path: str, kind: str = "", *names: str, read_only: bool = True) -> None:
        volumes = [{"name": "v", "hostPath": {"path": path, "type": kind}}]
        containers = [{"volumeMounts": [{"name": "v", "readOnly": read_only}]}]
        for name in names or NODES:
            pod = self.kube.add_pod(f"p{len(self.kube.of('Pod'))}", name, "DaemonSet/agent")
            pod["spec"] |= {"volumes": volumes, "containers": containers}

    def _run(self, on: Host, argv: list[str], stdin: str) -> SshResult:
        if argv[-1] == "node.cloud_init.read":
            return SshResult(0, "{}", "")
        if argv[-1] == "identity.read":
            return SshResult(0, json.dumps({"hostname": on.name, "files": {}}), "")
        root = str(self.top / on.name)
        request = json.loads(json.dumps(request_of(stdin)).replace('"/', f'"{root}/'))
        found = getattr(script, argv[-1].removeprefix("pod_files."))(**request)
        return SshResult(0, json.dumps(found).replace(root, ""), "")

    def adopt(self) -> tuple[str, ...]:
        login = cast("Any", SimpleNamespace(host=lambda name, _: HOSTS[name]))
        found = with_pod_files(self.ssh, self.kube, login, Workers((worker(1), worker(2)), self.model))
        assert found.model
        stored.replace(self.directory, found.model)
        return tuple(map(str, found.findings))

    def source(self, compared: str) -> FromModel:
        return FromModel(model=ModelWorkers(self.directory).usable_model(), expires=date.max, compared=compared)

    def plan(self, compared: str = "n1") -> NodeBuild:
        before = NodeBuild(source=self.source(compared))
        return ModelWorkers(self.directory).complete_build(cast("Any", self), self.state, [HOSTS["new"]], before)

    def copies(self, compared: str = "n1") -> dict[str, str]:
        source = self.plan(compared).source
        assert source
        return {path: text for path, text in source.model.texts.items() if path not in self.model.files}


@pytest.fixture
def site(tmp_path: Path) -> Site:
    return Site(tmp_path)


def test_a_new_node_gets_calicos_key_and_no_stored_file_or_plan_has_it(site: Site) -> None:
    assert site.adopt() == ()
    assert set(stored.read(site.directory).pod_files) == set(SHARED)
    assert site.copies() == SHARED
    source = site.plan().source
    assert source
    kept = [source.model_dump_json(), repr(source), *(p.read_text() for p in site.directory.rglob("*") if p.is_file())]
    assert not any("PRIVATE KEY" in text for text in kept)
    files = bundle.install_variables(source.model, NodeValues("new", "10.0.0.9"), {}, {}, site.top)["scaler_model"]
    assert [(file["mode"], file["secret"]) for file in files["files"] if file["dest"] == KEY] == [("0640", True)]


@pytest.mark.parametrize("compared", ["n1", ""])
def test_a_model_of_an_earlier_release_gets_the_files_from_a_worker_or_a_master(site: Site, compared: str) -> None:
    site.write({"/etc/backup/token": "t"}, "m1")
    site.mount("/etc/backup", "", "m1")
    assert site.copies(compared) == SHARED


def test_a_model_of_one_worker_needs_no_action(site: Site) -> None:
    stored.replace(site.directory, site.model.model_copy(update={"verified": ("n1",)}))
    assert causes(site.plan().warnings) == ["note: model-not-verified", "note: sandbox-image-not-copied"]


def test_a_master_keeps_the_certificate_that_was_issued_for_it(site: Site) -> None:
    site.write(pair("etcd", "10.0.0.21"), "m1")
    source, warnings = pod_files.complete(cast("Any", site), site.state, [HOSTS["new"]], site.source("m1"), SHARED)
    assert (source.model.files, warnings) == (site.model.files, [])


@pytest.mark.parametrize("subject", [("calico-n1",), ("calico", "10.0.0.1")])
def test_a_certificate_with_the_nodes_name_is_not_copied_and_a_new_host_needs_its_own(
    site: Site, subject: tuple[str, ...]
) -> None:
    site.write(pair(*subject), "n1")
    with pytest.raises(PreflightError) as refusal:
        site.plan()
    assert refusal.value.message == naming("new", KEY, CERTIFICATE)
    site.write(pair("calico-new"), "new")
    assert site.copies() == {}


def test_adopt_names_a_certificate_that_differs_on_each_node(site: Site) -> None:
    site.write(pair("calico-7f3a"), "n1")
    assert site.adopt() == (naming("n1", KEY, CERTIFICATE),)
    with pytest.raises(PreflightError, match=KEY):
        site.plan()
    stored.write(site.directory, stored.read(site.directory).model_copy(update={"ignored": ("/etc/calico",)}))
    assert site.copies() == {}


def test_one_certificate_with_the_addresses_of_all_nodes_is_copied(site: Site) -> None:
    site.write(files := pair("etcd", "10.0.0.1", "10.0.0.2"))
    assert (site.adopt(), site.copies()) == ((), files)


@pytest.mark.parametrize(
    ("mount", "kind", "read_only", "path", "text", "outcome"),
    [
        ("/etc/agent/", "", True, "/etc/agent/a.conf", "x", "copied"),
        ("/srv/a/licence", "File", False, "/srv/a/licence", "x", "copied"),
        ("/etc/flannel/ssl", "", False, "/etc/flannel/ssl/k.pem", "PRIVATE KEY", "copied"),
        ("/etc/agent", "", False, "/etc/agent/id", "x", "named"),
        ("/usr/bin/tool", "File", True, "/usr/bin/tool", "\x7fELF", "named"),
        ("/etc/systemd", "", True, "/etc/systemd/ca-key.pem", "PRIVATE KEY", "named"),
        ("/etc/agent", "DirectoryOrCreate", False, "/etc/agent/k.pem", "PRIVATE KEY", "left"),
        ("/var/lib/agent", "", False, "/var/lib/agent/k.pem", "PRIVATE KEY", "left"),
        ("/data/app", "", True, "/data/app/rows", "x", "left"),
        ("/etc", "", False, "/etc/k.pem", "PRIVATE KEY", "left"),
        ("/etc/ssh", "", True, "/etc/ssh/ssh_host_rsa_key", "PRIVATE KEY", "left"),
        ("/etc/machine-id", "File", True, "/etc/machine-id", "x", "left"),
    ],
)
def test_a_mounted_file_is_copied_or_named_unless_it_is_state(
    site: Site, mount: str, kind: str, *, read_only: bool, path: str, text: str, outcome: str
) -> None:
    site.write({path: text})
    site.mount(mount, kind, read_only=read_only)
    named = [path in "".join(map(str, lines)) for lines in (site.adopt(), site.plan().warnings)]
    assert named == [outcome == "named"] * 2
    assert site.copies() == SHARED | ({path: text} if outcome == "copied" else {})


def test_a_directory_that_a_pod_requires_is_created(site: Site) -> None:
    site.mount("/var/lib/agent", "Directory", read_only=False)
    source = site.plan().source
    assert source
    assert source.model.directories == ("/var/lib/agent",)


def test_a_shared_certificate_that_was_renewed_on_each_host_is_still_copied(site: Site) -> None:
    renewed = alike.issue(SHARED[CERTIFICATE], new_ca("ca", NOW), str, NOW, SHARED[KEY])
    site.write({CERTIFICATE: renewed.certificate.decode()}, "n2")
    assert (site.adopt(), site.copies()) == ((), SHARED)


def test_a_node_that_cannot_be_read_blocks_only_a_join_that_is_known_to_need_its_files(site: Site) -> None:
    site.ssh.programs.insert(0, lambda on, *_: SshResult(1, "", "broken disk") if on.name == "m1" else None)
    assert naming("m1", "broken disk") in site.plan("").warnings
    site.adopt()
    with pytest.raises(PreflightError) as refusal:
        site.plan("")
    assert refusal.value.message.splitlines() == [naming(KEY), naming("m1", "broken disk")]


def list_as_own(site: Site) -> None:
    """Store a model that says that each node has its own keys."""
    own = PodFile(needed_by="the CNI configuration", copied=False, required=True)
    stored.write(site.directory, site.model.model_copy(update={"pod_files": dict.fromkeys(SHARED, own)}))


def test_different_keys_for_one_subject_are_copied(site: Site) -> None:
    site.write(pair("calico"), "n2")
    assert (site.adopt(), site.copies()) == ((), SHARED)


def test_keys_that_the_model_lists_as_own_are_copied_after_a_refresh(site: Site) -> None:
    site.write(pair("calico"), "n2")
    list_as_own(site)
    with pytest.raises(PreflightError) as refusal:
        site.plan()
    assert refusal.value.hint == naming("scaler adopt --refresh")
    assert (site.adopt(), site.copies()) == ((), SHARED)


@pytest.mark.parametrize("self_signed", [False, True])
def test_keys_without_a_common_ca_are_not_copied(site: Site, *, self_signed: bool) -> None:
    for name, issuer in (("n1", "first"), ("n2", "second")):
        issued = issue(new_ca(issuer, NOW), CertificateSubject("calico"), [CLIENT], NOW)
        own = new_ca("calico", NOW) if self_signed else issued
        site.write({CERTIFICATE: own.certificate.decode(), KEY: own.key.decode()}, name)
    assert site.adopt() == (naming(KEY, CERTIFICATE),)
    with pytest.raises(PreflightError, match=KEY):
        site.plan()


def test_a_nodes_own_key_beside_a_shared_pair_is_not_copied(site: Site) -> None:
    own = "/etc/calico/ssl/tunnel-key.pem"
    site.mount("/etc/calico/ssl")
    for name in NODES:
        site.write({own: pair("calico")[KEY]}, name)
    site.write(pair("calico"), "n2")
    assert (site.adopt(), site.copies()) == ((naming(own),), SHARED)
