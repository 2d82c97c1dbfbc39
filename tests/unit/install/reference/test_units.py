"""The units of container runtimes as files: what the real script collects, and what a new node gets for them."""

from __future__ import annotations

import re
from types import SimpleNamespace
from typing import TYPE_CHECKING, Any

import pytest

from scaler.host.read import boot, files
from scaler.install.reference import bundle
from scaler.install.reference.build import differences
from scaler.install.reference.component_files import ComponentFiles, FoundFile
from scaler.install.reference.worker import RunningWorker
from scaler.model.worker_model import NodeValues
from tests.messages import naming
from tests.unit.examples import node
from tests.unit.install.reference.workers import OTHER, UNIT, model_of, worker

if TYPE_CHECKING:
    from pathlib import Path

    from scaler.model.worker_model import WorkerModel

pytestmark = pytest.mark.system

INSTALL = "\n[Install]\nWantedBy=multi-user.target\n"
PROGRAM = "\x7fELF\0"
KUBELET = "ExecStart=ROOT/bin/kubelet --kubeconfig=ROOT/kubeconfig" + INSTALL
DOCKER = {
    "docker.service": "ExecStart=ROOT/bin/dockerd -H fd://" + INSTALL,
    "docker.socket": "SocketUser=root\nSocketGroup=docker" + INSTALL,
    "cri-docker.service": "ExecStart=ROOT/bin/cri-dockerd --cni-bin-dir=ROOT/plugins\nSockets=shim.socket\n",
    "shim.socket": "SocketGroup=docker\n#SocketGroup=old" + INSTALL,
    "plugins/bridge": PROGRAM,
}


class Systemd:
    """A node in a directory, on which all units are active."""

    def __init__(self, root: Path, monkeypatch: pytest.MonkeyPatch) -> None:
        self.root, self.running = root, list[Any]()
        for script in (files, boot):
            monkeypatch.setattr(script, "output", self.output)
            monkeypatch.setattr(script, "processes", lambda names: [p for p in self.running if p.name in names])
        monkeypatch.setattr(files, "HOST_SPECIFIC", re.compile(f"(?!{re.escape(str(root))})"))
        monkeypatch.setattr(files, "ENABLED", f"{root}/*.service")
        monkeypatch.setitem(files.DEFAULTS, "crio", (f"{root}/crio",))

    def start(self, texts: dict[str, str]) -> WorkerModel:
        common = {"kubelet.service": KUBELET, "kubeconfig": "clusters:\n  server: https://10.254.0.3:6443"}
        for name, text in (common | texts).items():
            self.write(name, text)
            for program, flags in re.findall(r"ExecStart=ROOT/bin/(\S+)(.*)", text):
                path = self.write(f"bin/{program}", PROGRAM)
                argv = [path, *flags.replace("ROOT", str(self.root)).split()]
                methods = {"unit": name.__str__, "program": path.__str__, "environment": dict, "on_host": lambda: True}
                self.running.append(SimpleNamespace(name=program, argv=argv, **methods))
        found = files.read(names=[*boot.RUNTIMES, "kubelet"], pod_network="10.244.0.0/16", paths=[], secrets=False)
        return model_of(RunningWorker(node("n1", "10.0.0.1"), ComponentFiles.model_validate(found), "10.244.0.0/16"))

    def write(self, name: str, text: str) -> str:
        (self.root / name).parent.mkdir(parents=True, exist_ok=True)
        (self.root / name).write_text(text.replace("ROOT", str(self.root)))
        return str(self.root / name)

    def output(self, *argv: str, **_: object) -> str:
        units = {path.name: path.read_text() for path in self.root.glob("*.s*")}
        blocks = []
        for name in (each for each in argv if each in units):
            sockets = {name.replace(".service", ".socket"), *re.findall(r"Sockets=(\S+)", units[name])} - {name}
            shown = {
                "Id": name,
                "FragmentPath": self.root / name,
                "ActiveState": "active",
                "UnitFileState": "enabled" if INSTALL in units[name] else "static",
                "Requires": " ".join(re.findall("Requires=(.*)", units[name])),
                "RequiredBy": " ".join(other for other, text in units.items() if f"Requires={name}" in text),
                "TriggeredBy": " ".join(sockets & units.keys()),
            }
            blocks.append("\n".join(f"{key}={value}" for key, value in shown.items() if key in " ".join(argv)))
        return "\n\n".join(blocks)


@pytest.fixture
def systemd(tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> Systemd:
    return Systemd(tmp_path, monkeypatch)


def installed(model: WorkerModel, private: Path) -> Any:
    return bundle.install_variables(model, NodeValues("new", "10.0.0.9"), {}, {}, private)["scaler_model"]


def test_docker_and_its_shim_get_their_sockets_their_group_and_a_start_at_boot(systemd: Systemd) -> None:
    model = systemd.start(DOCKER)
    assert model.units == ("docker.socket", "docker.service", "shim.socket", "cri-docker.service", "kubelet.service")
    assert model.path_of("bridge")
    wanted = installed(model, systemd.root)
    assert (wanted["users"], wanted["groups"]) == ([], ["docker"])
    assert {each["dest"]: each["link"] for each in wanted["files"] if ".wants/" in each["dest"]} == {
        "/etc/systemd/system/multi-user.target.wants/cri-docker.service": f"{systemd.root}/cri-docker.service"
    }


def test_crio_gets_its_plugins_its_network_and_the_service_that_it_requires(systemd: Systemd) -> None:
    config = 'monitor_path = "ROOT/x/conmon"\nnetwork_dir = "ROOT/net/"\nplugin_dirs = [\n "ROOT/a/",\n "ROOT/b",\n]'
    model = systemd.start(
        {
            "crio.service": "ExecStart=ROOT/bin/crio\nRequires=crio-wipe.service etcd.service" + INSTALL,
            "crio-wipe.service": "Requires=crio.service",
            "etcd.service": INSTALL,
            "crio/crio.conf.d/10.conf": config,
            "net/10.conflist": "{}",
            **dict.fromkeys(("x/conmon", "a/bridge", "b/portmap"), PROGRAM),
        }
    )
    assert model.units == ("crio-wipe.service", "crio.service", "kubelet.service")
    assert all(map(model.path_of, ("crio", "conmon", "bridge", "portmap")))
    assert f"{systemd.root}/net/10.conflist" in model.files


def test_a_unit_with_rules_for_the_apis_address_runs_first_but_no_unit_that_holds_a_vip(systemd: Systemd) -> None:
    model = systemd.start(
        {
            "rules.service": "Type=notify\nExecStart=/bin/sh ROOT/rules" + INSTALL,
            "rules": "#!/bin/sh\nipvsadm -A -t 10.254.0.3:6443",
            "other.service": "ExecStart=ipvsadm -A -t 10.254.0.30:80" + INSTALL,
            "vip.service": "ExecStart=ip address add 10.254.0.3/32 dev eth0" + INSTALL,
        }
    )
    units = [(each["name"], each["may_fail"]) for each in installed(model, systemd.root)["units"]]
    assert units == [("rules.service", True), ("kubelet.service", False)]
    assert f"{systemd.root}/rules" in model.files


def test_a_node_that_scaler_built_brings_its_routes_and_no_secret(systemd: Systemd) -> None:
    model = systemd.start(
        {
            "pod-routes.service": "ExecStart=/usr/bin/python3 ROOT/pod-routes" + INSTALL,
            "pod-routes": "#!/usr/bin/python3\nkey = value(text, 'client-key-data')",
        }
    )
    assert model.units == ("pod-routes.service", "kubelet.service")
    assert not model.files[f"{systemd.root}/pod-routes"].secret


def test_the_user_of_a_unit_is_created_and_owns_its_files(tmp_path: Path) -> None:
    running = worker(1)
    running.setup.files[f"{UNIT}.d/user.conf"] = FoundFile(text="User=k8s\nSupplementaryGroups=adm 17")
    running.setup.owners.update({"/k/kubeconfig": "k8s:staff", OTHER: "alice:alice"})
    model = model_of(running)
    wanted = installed(model, tmp_path)
    assert ([each["name"] for each in wanted["users"]], wanted["groups"]) == (["k8s"], ["adm"])
    owned = [(each["dest"], each["owner"], each["group"]) for each in wanted["files"] if "owner" in each]
    assert owned == [("/k/kubeconfig", "k8s", "root")]
    assert list(differences(model.model_copy(update={"owners": {}}), running)) == [naming("/k/kubeconfig", "k8s")]


@pytest.mark.parametrize(
    ("more", "static"),
    [
        ({}, ["cri-docker.service"]),
        ({"cri-docker.socket": INSTALL}, []),
        ({"kubelet.service": f"Requires=cri-docker.service\n{KUBELET}"}, []),
    ],
)
def test_a_reboot_knows_a_runtime_that_nothing_starts(
    systemd: Systemd, more: dict[str, str], static: list[str]
) -> None:
    systemd.start({"cri-docker.service": "ExecStart=ROOT/bin/cri-dockerd", **more})
    assert boot.current(ask=False)["static"] == static
