"""A control plane whose members have real data directories, on which the script ``restore`` runs with fake programs."""

from __future__ import annotations

import hashlib
import json
import re
import shutil
import threading
import zlib
from contextlib import nullcontext
from pathlib import Path
from typing import TYPE_CHECKING, Any

from scaler.clients.ssh import SshResult
from scaler.host.change.etcd import restore
from scaler.host.read.etcd import database as etcd_database
from scaler.host.read.etcd import directories
from scaler.host.read.etcd import log as etcd_log
from scaler.host.read.etcd.restore import read as read_member
from scaler.model import edited_files
from scaler.network.load_balancers.on_hosts import KEEPALIVED_CONFIGURATION
from tests.fakes import etcd_files
from tests.fakes.control_plane import APISERVER, CONTROLLERS, ETCD, KEEPALIVED, FakeControlPlane, Machine
from tests.fakes.etcd import FakeEtcd, FakeMember, FakeMemberDoor
from tests.fakes.ssh import request_of, returned

if TYPE_CHECKING:
    import pytest

    from scaler.model.inventory import Host
    from tests.fakes.session import FakeSession

ETCD_CONF, API_ENV = "/etc/etcd/etcd.conf", "/etc/kubernetes/kube-apiserver.env"
ENCRYPTION = "/etc/kubernetes/encryption.yaml"
FIRST_CLUSTER = 0xC1
_OBJECTS = "/fake/objects"
_ISSUED: dict[object, dict[str, bytes]] = {}


class RestorableCluster(FakeControlPlane):
    """The objects of the API are stored in the members' databases, and replaced when members start with other data.

    ``harm`` lists what must never happen. ``fences`` are the addresses that each member drops. ``apart`` are the
    members that serve a cluster of their own. ``fails`` has the error of a program on the hosts, such as etcdutl.
    """

    def __init__(self, directory: Path, patched: pytest.MonkeyPatch, *new: str, **more: Any) -> None:
        super().__init__(directory, *new, **more)
        self.kube, self.cluster_id, self.version = self.fakes.kube, FIRST_CLUSTER, "3.5.21"
        self.harm: list[str] = []
        self.off: set[str] = set()
        self.fences: dict[str, list[str]] = {}
        self.apart: dict[str, FakeEtcd] = {}
        self.fails: dict[str, str] = {}
        # Further keys in the databases, and the text of each API server's EncryptionConfiguration.
        self.other_keys: etcd_files.Writes = []
        self.encryption: dict[str, str] = {}
        self.programs = {"etcdctl", "etcdutl"}
        self.etcd_conf = {host.name: "ETCD_INITIAL_CLUSTER_STATE=new\n" for host in self.context.cluster.etcd}
        self._stored, self._files = "", threading.RLock()
        self.fakes.ssh.programs.insert(0, self._run)
        self.fakes.playbooks.fail = lambda _, name: "UNREACHABLE: no route to host" if name in self.off else ""
        self.fakes.playbooks.programs["etcd_install.yml"] = lambda *args: self._install_as("etcd", *args)
        self.fakes.playbooks.programs["master_install.yml"] = lambda *args: self._install_as("masters", *args)
        patched.setattr(restore, "_LOCK", str(directory / "restore.lock"))
        patched.setattr(restore, "_run", self._program)
        patched.setattr(directories, "find_program", lambda _, name: name if name in self.programs else "")
        patched.setattr(restore, "_isolated", self._isolated)
        patched.setattr(restore, "output", lambda name, *_, **__: self._did(name))
        self.replicate()

    def data(self, name: str) -> Path:
        return self.directory / "hosts" / name / "etcd"

    def wal(self, name: str) -> Path:
        return self.data(name) / "member/wal"

    def old_data(self, name: str) -> list[int]:
        """Return the cluster ID of each directory that was moved aside."""
        return [etcd_log.read_log(str(path)).cluster_id for path in sorted(self.data(name).glob("member.*/wal"))]

    def state(self) -> object:
        """Return everything on the hosts and in the inventory."""
        self.replicate()
        paths = [*self.directory.glob("hosts/**/*"), self.directory / "hosts.yml", self.directory / "fenced.txt"]
        hosts = [(sorted(each.units), each.files) for each in self.machines.values()]
        servers = [each.servers for each in self.balancers.values()]
        files = {path: path.read_bytes() for path in paths if path.is_file()}
        return files, repr((hosts, servers, self.fences, self.etcd_conf, self.lb_hosts.vrrp))

    def write(self, namespace: str) -> None:
        """Create a namespace, which the members that run acknowledge."""
        assert self.etcd.quorate
        self.kube.add("Namespace", namespace)
        self.replicate()

    def replicate(self) -> None:
        """Store the objects on the members that run, if they have quorum."""
        with self._files:
            objects = json.dumps(list(self.kube.objects.items()))
            running = [each for each in self.etcd.all if each.runs]
            if self.etcd.quorate and (objects != self._stored or not all(self._has_data(m.name) for m in running)):
                self._stored, self.etcd.revision, self.etcd.index = objects, self.etcd.revision + 1, self.etcd.index + 1
                for each in running:
                    frames = etcd_files.log(self.cluster_id, each.id, [(self.etcd.term, self.etcd.index)])
                    etcd_files.write_member(self.data(each.name), self._database(), frames)

    def save(self, path: Path) -> Path:
        """Save a snapshot without a record."""
        self.replicate()
        path.write_bytes(etcd_files.snapshot(self._database()))
        return path

    def stop(self, *names: str, unit: str = ETCD) -> None:
        for name in names:
            self._stop(self.machines[name], unit)

    def start(self, *names: str) -> None:
        """Start the control plane of these masters by hand."""
        for unit in (ETCD, APISERVER, *CONTROLLERS):
            for name in names:
                self._start(self.machines[name], unit, changed=False)

    def power_off(self, *names: str) -> None:
        for name in names:
            for unit in sorted(self.machines[name].units):
                self._stop(self.machines[name], unit)
            self.off.add(name)
            self.fakes.ssh.machines[name].unreachable = True
            if name in self.balancers:
                self.balancers[name].runs = False
            if node := self.kube.of("Node").get(name):
                node["status"]["conditions"][0]["status"] = "Unknown"

    def empty(self, name: str) -> None:
        """Delete a member's data, and let it found a cluster with the old ID, as a first member does."""
        self.stop(name)
        shutil.rmtree(self.data(name))
        url = f"https://{self.host(name).address}:2380"
        content = etcd_files.database(etcd_files.cluster_keys("emptied"), 5, {1: (name, url)})
        etcd_files.write_member(self.data(name), content, etcd_files.log(self.cluster_id, 1, [(9, 9)]))
        self.apart[name] = FakeEtcd([FakeMember(1, url, name)], revision=5)
        self.machines[name].units.add(ETCD)

    def session(self) -> FakeSession:
        session = super().session()
        vars(session)["etcd_on"] = lambda host: FakeMemberDoor(self.apart.get(host.name, self.etcd), host.address)
        return session

    def ready(self, address: str) -> bool:
        machine = self._at(address)
        return super().ready(address) and machine is not None and machine.host.name not in self.off

    def _issue(self, host: Host, *, etcd_only: bool = False) -> dict[str, bytes]:
        """Issue the credentials once for all tests."""
        key = host.name, etcd_only, self.context.has_stacked_etcd, (self.settings.pki_dir / "ca.crt").read_bytes()
        if key not in _ISSUED:
            _ISSUED[key] = super()._issue(host, etcd_only=etcd_only)
        return _ISSUED[key]

    def _has_data(self, name: str) -> bool:
        return (self.data(name) / "member").exists()

    def _database(self) -> bytes:
        ca, kube = (self.settings.pki_dir / "ca.crt").read_text(), self.kube
        uid = kube.of("Namespace")["kube-system"]["metadata"]["uid"]
        nodes = {name: node["metadata"]["uid"] for name, node in kube.of("Node").items()}
        writes = etcd_files.cluster_keys(uid, ca, kube.of("Namespace"), nodes)
        members = {each.id: (each.name, each.url) for each in self.etcd.all}
        writes += [(_OBJECTS, self._stored.encode()), *self.other_keys]
        corrupt = [alarm.member for alarm in self.etcd.alarms if alarm.called == "CORRUPT"]
        return etcd_files.database(writes, self.etcd.revision, members, corrupt)

    # Units.

    def _install_as(self, group: str, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        self._did(f"install {host.name}")
        self.adds_to = group
        if variables["etcd_wanted"]:
            state = variables.get("etcd_initial_cluster_state", "new")
            self.etcd_conf.setdefault(host.name, f"ETCD_INITIAL_CLUSTER_STATE={state}\n")
        return self._install(host, variables, check)

    def _stop(self, machine: Machine, unit: str) -> None:
        with self._files:
            if unit == ETCD:
                self.replicate()
                self.apart.pop(machine.host.name, None)
            super()._stop(machine, unit)

    def _start(self, machine: Machine, unit: str, *, changed: bool) -> str:
        with self._files:
            why = super()._start(machine, unit, changed=changed)
        if unit == APISERVER and self.cluster_id != FIRST_CLUSTER:
            for lost in (self.host(name) for name in self.off if name[0] in "me"):
                ways = [m.name for m in self.etcd.all if lost.address not in self.fences.get(m.name, ())]
                ways += [n for n, each in self.balancers.items() if each.runs and lost.name in each.servers]
                ways += [url for url in machine.lists if f"//{lost.address}:" in url]
                self.harm += [f"{machine.host.name} started before {lost.name} was fenced on {way}" for way in ways]
        return why

    def _member_starts(self, machine: Machine) -> str:
        name, address = machine.host.name, machine.host.address
        if any(address in self.fences.get(each.name, ()) for each in self.etcd.all):
            return "i/o timeout"
        if not self._has_data(name):
            self.harm += [f"{name} started without data"] if machine.member else []
            return super()._member_starts(machine)
        log, path = etcd_log.read_log(str(self.wal(name))), self.data(name) / "member/snap/db"
        if log.cluster_id != self.cluster_id:
            self.harm += [f"{name} started beside {m.name} of another cluster" for m in self.etcd.all if m.runs]
            found, self._stored = etcd_database.summarize(str(path)), (dict(_writes(path))[_OBJECTS] or b"").decode()
            members = self._members_in(name, found["members"])
            self.etcd.all = [FakeMember(m["ID"], m["peerURLs"][0], m["name"], runs=False) for m in members]
            self.cluster_id, self.etcd.revision = log.cluster_id, found["revision"]
            self.etcd.alarms = ()
            self.kube.objects = {tuple(key): item for key, item in json.loads(self._stored)}
        machine.member = log.member_id
        self.etcd.start(name, address)
        return ""

    def _members_in(self, name: str, listed: list[dict[str, Any]]) -> list[dict[str, Any]]:
        """Return the members that the restored data on ``name`` starts with; its database has those ``listed``."""
        del name
        return listed

    # The programs that the script starts.

    def _program(self, name: str, *words: str, **_: object) -> str:
        if name in self.fails:
            raise SystemExit(f"{name}: {self.fails[name]}")
        if name != "chown":
            source = Path(words[2])
            options = {word: words[at + 1 :][:1] for at, word in enumerate(words) if word.startswith("--")}
            (target,), (token,) = options["--data-dir"], options.get("--initial-cluster-token", ("",))
            content = source.read_bytes()
            if "--skip-hash-check" not in options and etcd_files.snapshot(content[:-32]) != content:
                raise SystemExit("expected sha256")
            if Path(target).exists():
                raise SystemExit(f"data-dir {target} not empty or could not be read")
            if "--bump-revision" in options and self.version == "3.4.13":
                raise SystemExit("unknown flag: --bump-revision")
            listed = options.get("--initial-cluster", ("default=http://localhost:2380",))[0].split(",")
            members = {n: (each.partition("=")[0], each.partition("=")[2]) for n, each in enumerate(listed, 11)}
            (own,) = (n for n in members if (members[n][0],) == options.get("--name", ("default",)))
            revision = etcd_database.summarize(words[2])["revision"] + int(options.get("--bump-revision", "0")[0])
            frames = etcd_files.log(zlib.crc32(f"{token}{listed}".encode()), own, [(1, 1)])
            etcd_files.write_member(Path(target), etcd_files.database(_writes(source), revision, members), frames)
        return ""

    def _isolated(self, *_: object) -> Any:
        if "etcd" in self.fails:
            raise SystemExit(f"etcd does not start with it: {self.fails['etcd']}")
        return nullcontext(lambda *words: '[{"Status": {"header": {"revision": 1}}}]' if "status" in words else "")

    # Commands over SSH.

    def _run(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:  # noqa: C901, PLR0911 - one case a command
        name = host.name
        match argv:
            case [_, "-", function] if function.startswith(
                ("etcd.restore.", "etcd.fence.", "etcd.live.", "components.")
            ):
                try:
                    with self._files:
                        return SshResult(0, json.dumps(self._script(name, function, request_of(stdin))), "")
                except (SystemExit, OSError, ValueError) as e:
                    return SshResult(1, "", str(e))
            case ["cat", "/var/lib/scaler/etcd.json"] if self.machines[name].claim:
                return SshResult(0, json.dumps({"claim": self.machines[name].claim}), "")
            case [_, "-", "credentials.read"]:
                return SshResult(0, '{"files": {}}', "")
            case [_, "-", "paths.read_text"]:
                return returned(text=self._texts(name).get(request_of(stdin)["path"], ""))
            case [_, "-", "configuration.replace"]:
                request = request_of(stdin)
                if hashlib.sha256(self._texts(name)[request["path"]].encode()).hexdigest() != request["old_sha256"]:
                    return returned(error="somebody else has just changed it")
                self._replace(name, request["path"], request["text"])
                return returned()
            case ["cat", path] if path.startswith(str(self.data(name))):
                return SshResult(0, Path(path).read_bytes().decode("latin-1"), "")
            case [_, "-c", loader, "files.receive"]:
                self._did(f"send {name}")
                request, content = request_of(stdin), stdin[int(re.findall(r"\d+", loader)[0]) :].encode("latin-1")
                arrived = hashlib.sha256(content).hexdigest() == request["sha256"]
                if arrived:
                    Path(request["path"]).write_bytes(content)
                return returned(arrived=arrived)
            case [_, "-", "units.start" | "units.stop" as operation] if request_of(stdin)["units"] == [ETCD]:
                self._did(f"{operation.removeprefix('units.')} etcd {name}")
                return None
            case _:
                return None
        return SshResult(0, "", "")

    def _script(self, name: str, function: str, request: dict[str, Any]) -> object:
        if function == "components.read":
            return {"units": self._units(name), "machine": {}}
        if function == "etcd.live.read":
            return self._query(name)
        if function == "etcd.fence.read":
            machines = filter(None, map(self._at, request["addresses"]))
            found = {
                m.host.address: [x[: -len(".service")] for x in (ETCD, APISERVER) if x in m.units] for m in machines
            }
            return {"running": {address: names for address, names in found.items() if names}}
        if function == "etcd.restore.read":
            return read_member(**request)
        self._did(f"{function} {name}")
        if function == "etcd.fence.block":
            self.fences[name] = request["addresses"]
            return {}
        if function == "etcd.restore.swap":
            running = (each for each in self.machines.values() if each.units & {ETCD, APISERVER})
            self.harm += [f"the data of {name} was swapped while {each.host.name} ran" for each in running]
        return getattr(restore, function.rpartition(".")[2])(**request)

    def _query(self, name: str) -> dict[str, Any]:
        """Answer as a member's API does; a contract test shows that this is what its files have."""
        etcd = self.apart.get(name, self.etcd)
        member = etcd.at(f"https://{self.host(name).address}:2380")
        if not (member and member.runs and etcd.own_status(member).leader):
            return {"has_leader": False}
        self.replicate()
        files = read_member({"data": str(self.data(name)), "wal": str(self.wal(name)), "etcd": ""})
        return {"has_leader": True, "data": files.get("data"), "log": files.get("log")}

    def _texts(self, name: str) -> dict[str, str]:
        """Return the files with settings by path."""
        texts = {KEEPALIVED_CONFIGURATION: self.lb_hosts.vrrp[name].text()} if name in self.lb_hosts.vrrp else {}
        if name in self.etcd_conf:
            texts[ETCD_CONF] = self.etcd_conf[name]
            texts[f"/etc/systemd/system/{ETCD}"] = _unit(ETCD_CONF, f"etcd --data-dir={self.data(name)}")
        if servers := self.machines[name].files.get(API_ENV):
            texts[API_ENV] = f"ETCD_SERVERS={servers}\n"
            command = "kube-apiserver --etcd-servers=${ETCD_SERVERS}"
            if name in self.encryption:
                texts[ENCRYPTION] = self.encryption[name]
                command += f" --encryption-provider-config={ENCRYPTION}"
            texts[f"/etc/systemd/system/{APISERVER}"] = _unit(API_ENV, command)
        return texts

    def _replace(self, name: str, path: str, text: str) -> None:
        self._did(f"edit {name} {path}")
        if path == API_ENV:
            self.machines[name].files[path] = text.strip().removeprefix("ETCD_SERVERS=")
        elif path == ETCD_CONF:
            self.etcd_conf[name] = text
        else:
            assert KEEPALIVED in self.machines[name].units
            self.lb_hosts.vrrp[name] = self.lb_hosts.vrrp[name]._replace(priority=edited_files.priority(text))

    def _units(self, name: str) -> list[dict[str, Any]]:
        texts = self._texts(name)
        return [
            {
                "component": (component := unit.removesuffix(".service")),
                "files": [{"path": path, "text": texts[path]}],
                "environment": {settings: texts[settings]},
                "argv": [component] if unit in self.machines[name].units else [],
                "version": self.version,
            }
            for unit, settings in ((ETCD, ETCD_CONF), (APISERVER, API_ENV))
            if (path := f"/etc/systemd/system/{unit}") in texts
        ]


def _unit(environment: str, command: str) -> str:
    return f"[Service]\nEnvironmentFile={environment}\nExecStart=/usr/local/bin/{command}\n"


def _writes(path: Path) -> etcd_files.Writes:
    with etcd_database.opened(str(path)) as database:
        values = [etcd_log.fields(database.read(at, size)) for _, at, size in database.items(b"key")]
    return [(each[1].decode(), each.get(5)) for each in values if each]
