"""The steps build a master of an adopted cluster from the files of the reference, and need none of scaler's own."""

from __future__ import annotations

from pathlib import Path

import pytest

from scaler.clients.ssh.https import HttpResponse
from scaler.control_plane.steps.place_files import INITIAL_CLUSTER, install_hosts
from scaler.install.masters import Installation, TemplateMasters
from scaler.install.reference.component_files import ComponentFiles, FoundFile
from scaler.install.reference.master import Part
from scaler.install.reference.master_bundle import Reference
from scaler.install.reference.master_installer import ReferenceMasters
from tests.fakes.context import CA, Fakes, host

M1, M2 = host("m1", 1), host("m2", 2)


def part(*commands: str) -> Part:
    by_name = {command.split()[0]: tuple(command.split()) for command in commands}
    files = {f"/etc/{name}.conf": FoundFile(text=" ".join(argv)) for name, argv in by_name.items()}
    units = tuple(f"{name}.service" for name in by_name)
    return Part(M1, ComponentFiles(units=units, commands=by_name, files=files, kubeconfigs={}))


@pytest.fixture
def fakes(tmp_path: Path) -> Fakes:
    fakes = Fakes(tmp_path, [M2], masters_from_reference=True)
    etcd = part("etcd --name=etcd-m1 --data-dir=/data/etcd --initial-cluster=x --initial-cluster-state=new")
    control_plane = part(
        "kube-apiserver --bind-address=10.0.0.1 --etcd-servers=https://10.0.0.1:2379",
        "kube-controller-manager --bind-address=10.0.0.1 --secure-port=10252",
        "kube-scheduler",
    )
    installer = fakes.context.installer.masters
    assert isinstance(installer, ReferenceMasters)
    installer._prepared = Reference([etcd, control_plane], {"m2": {}})
    return fakes


def test_installs_the_references_files_with_the_new_address_and_members(fakes: Fakes) -> None:
    fakes.context[INITIAL_CLUSTER]["m2"] = "etcd-m1=a,etcd-m2=b"
    assert install_hosts(fakes.context, [M2], ["etcd.service"], etcd_servers={"m2": ["https://10.0.0.9:2379"]}) == {}
    variables = fakes.playbooks.hosts["m2"].variables
    texts = {file["dest"]: Path(file["src"]).read_text() for file in variables["scaler_model"]["files"]}
    assert variables["scaler_receipt"] == "master"
    assert "--bind-address=10.0.0.2 --etcd-servers=https://10.0.0.9:2379" in texts["/etc/kube-apiserver.conf"]
    assert "--initial-cluster=etcd-m1=a,etcd-m2=b --initial-cluster-state=existing" in texts["/etc/etcd.conf"]
    assert (variables["etcd_pki"] / "ca.crt").read_text() == CA


def test_staging_replaces_the_ca_of_an_earlier_etcd(tmp_path: Path) -> None:
    etcd = part("etcd --name=etcd-m1 --data-dir=/data/etcd --peer-trusted-ca-file=/ssl/ca.pem")
    files = {**etcd.setup.files, "/ssl/ca.pem": FoundFile(text=CA)}
    etcd.setup = etcd.setup.model_copy(update={"files": files})
    installation = Installation(M2, "etcd", tmp_path, "", [], 0, dict, int)
    bundle = Reference([etcd], {"m2": {}}).variables(installation)
    kept = {file["dest"]: file["keep"] for file in bundle["files"]}
    assert (kept["/ssl/ca.pem"], kept["/etc/etcd.conf"]) == (False, True)


def test_a_member_is_named_like_the_references_or_else_like_its_host(fakes: Fakes) -> None:
    assert fakes.context.installer.masters.member_name(M2) == "etcd-m2"
    assert ReferenceMasters().member_name(M2) == "m2"


def test_installs_nothing_if_the_reference_was_not_read(tmp_path: Path) -> None:
    fakes = Fakes(tmp_path, [M2], masters_from_reference=True)
    assert list(install_hosts(fakes.context, [M2], [])) == ["m2"]
    assert fakes.playbooks.hosts == {}


def test_only_an_adopted_api_server_may_refuse_anonymous_probes() -> None:
    refusal = HttpResponse(status=401, error="HTTP 401")
    assert (ReferenceMasters().readyz_error(refusal), TemplateMasters().readyz_error(refusal)) == ("", "HTTP 401")
