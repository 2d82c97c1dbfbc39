"""Masters, members of etcd and load balancers as small programs on fake machines: units run, and what runs answers."""

from __future__ import annotations

import atexit
import csv
import hashlib
import io
import json
import shutil
import threading
from dataclasses import dataclass, field
from functools import lru_cache
from pathlib import Path
from tempfile import TemporaryDirectory
from typing import TYPE_CHECKING, Any, cast

import yaml

from scaler.clients.local.store import Store
from scaler.clients.ssh import SshResult
from scaler.errors import UnreachableError
from scaler.host.change.api_server import PLACE
from scaler.host.read import parity
from scaler.init.steps.pki import CREATE_PKI
from scaler.install import credentials
from scaler.inventory import role_files
from scaler.model import profiles
from scaler.model.quorum import quorum
from scaler.pki.names import names_in
from scaler.preflight.parity import planned
from tests.fakes import api_clients, context
from tests.fakes.api_starts import ApiStarts
from tests.fakes.balancer_hosts import BalancerHosts
from tests.fakes.etcd import FakeEtcd, FakeMember
from tests.fakes.kubelets import FakeKubelets
from tests.fakes.session import FakeSession, VerifiedStore, facts
from tests.fakes.ssh import FakeMachine, request_of, returned

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.model.inventory import Cluster, Host, Settings

# The steps of add-master on a cluster that scaler built.
STAGED = ("etcd_steady", "master_staged", "balancers_rehearsed")
NODE = ("nodes_registered", "credentials_issued", "worker_installed", "detour_begun", "kubelet_joined", "join_verified")
TESTED = ("apiserver_rehearsed", "etcd_steady", "etcd_snapshot")
REHEARSAL = (*STAGED, *NODE, *TESTED)
MEMBER = ("learner_added", "learner_started", "learner_caught_up", "member_promoted")
SERVICE = ("control_plane_started", "balancers_updated")
OPENED = ("detour_ended", "daemon_pods_started", "traffic_started", "nodes_opened")
END = ("etcd_lists_rolled", "sets_equal", "inventory_written")
ETCD, APISERVER = "etcd.service", "kube-apiserver.service"
KEEPALIVED = "keepalived.service"
CONTROLLERS = ("kube-controller-manager.service", "kube-scheduler.service")
PORTS = {
    ETCD: (2379, 2380),
    APISERVER: (6443,),
    "kube-controller-manager.service": (10257,),
    "kube-scheduler.service": (10259,),
    "kubelet.service": (10250,),
}
_PKI = {"etcd_pki": "/etc/etcd/pki", "kube_apiserver_pki": "/etc/kubernetes/pki"}
_ROLES = {"node-role.kubernetes.io/control-plane": "", "node-role.kubernetes.io/master": ""}
_VIP_EVENTS = {
    "vip.hold": "hold",
    "vip.release": "let go",
    "vip.start_forwarding": "send on",
    "vip.stop_forwarding": "send nothing on",
}
# The CAs of the first test; the directory is deleted when the process ends.
_CACHE: dict[str, TemporaryDirectory[str]] = {}


@lru_cache
def parse_yaml(text: str) -> Any:
    """Parse a file that the fakes read for each request; the result is shared, and must not be changed."""
    return yaml.load(text, yaml.CSafeLoader)


@dataclass
class Machine:
    """What is on one host: whose bundle, files by path, units that run, and what its API server was started with."""

    host: Host
    claim: dict[str, str] = field(default_factory=dict)
    files: dict[str, str] = field(default_factory=dict)
    units: set[str] = field(default_factory=set)
    # Whether the next start of etcd has no limit of time.
    unlimited: bool = False
    lists: tuple[str, ...] = ()
    member: int = 0
    listening: tuple[int, ...] = ()
    reached: set[tuple[str, int]] = field(default_factory=set)
    # File and server of the kubeconfigs of kubelet and kube-proxy.
    kubeconfigs: dict[str, tuple[str, str]] = field(default_factory=dict)
    # The roles' variables that it was installed with, and fields of etcd that were set by hand.
    variables: dict[str, Any] = field(default_factory=dict)
    etcd_lines: str = ""
    profile: str = profiles.CIS

    @property
    def listens(self) -> set[int]:
        return {port for unit in self.units for port in PORTS.get(unit, ())}


class FakeBalancer:
    """An HAProxy: servers that are ready or drained, whose checks pass where ``ready`` says so, and an admin socket."""

    def __init__(self, ready: Callable[[str], bool]) -> None:
        self._ready = ready
        self.servers: dict[str, str] = {}
        self.drained: set[str] = set()
        self.reloads = 0
        self.runs = True
        self.refuses = ""
        self.port = 0

    def put(self, servers: dict[str, str], *, check: bool) -> str:
        """Take a configuration; a reload, which only another one causes, forgets who was drained."""
        if self.refuses:
            return f"/etc/haproxy/haproxy.cfg is refused by haproxy, the old one stays: {self.refuses}"
        if servers != self.servers and not check:
            self.servers, self.drained = dict(servers), set()
            self.reloads += 1
        return ""

    @property
    def sends_to(self) -> set[str]:
        """The addresses that a new connection may go to now."""
        servers = self.servers.items() if self.runs else ()
        return {address for name, address in servers if name not in self.drained and self._ready(address)}

    def talk(self, command: str) -> str:
        words = command.split()
        if words == ["show", "stat"]:
            return self._stat()
        name = words[2].partition("/")[2]
        if name not in self.servers:
            return "No such server.\n\n"
        self.drained = self.drained - {name} | ({name} if words[4] == "drain" else set())
        return "\n"

    def _stat(self) -> str:
        names = ["# pxname", "svname", "status", "check_status", "last_chk", "addr"]
        out = io.StringIO()
        table = csv.writer(out)
        table.writerow(names)
        table.writerow(["api", "FRONTEND", "OPEN", "", "", ""])
        for name, address in self.servers.items():
            up = self._ready(address)
            status = "DRAIN" if name in self.drained else "UP" if up else "DOWN"
            check = ("L7OK", "HTTP status 200") if up else ("L4CON", "Connection refused")
            table.writerow(["masters", name, status, *check, f"{address}:6443"])
        table.writerow(["masters", "BACKEND", "UP", "", "", ""])
        return out.getvalue()


class FakeControlPlane:
    """A cluster of masters, balancers and new hosts, and what each of their programs answers.

    ``blocked`` are ways (from, to, port) that a firewall closes; ``sick`` are (host, unit) that run and are unhealthy;
    ``taken`` are hosts where somebody else has etcd's ports; ``other_flags`` are flags with which a host's API server
    runs. ``outages`` lists who was stopped while a balancer sent to it; ``events`` what was done to balancers and API
    servers, in order.
    """

    def __init__(
        self,
        directory: Path,
        *new: str,
        masters: int = 1,
        balancers: int = 2,
        etcd: int = 0,
        workers: int = 1,
        vip: bool = False,
        becomes: str = "",
        on_masters: bool = False,
        **more: Any,
    ) -> None:
        self.directory = directory
        old = tuple(self.host(f"m{n + 1}") for n in range(masters))
        own = tuple(self.host(f"e{n + 1}") for n in range(etcd)) or old
        lbs = old if on_masters else tuple(self.host(f"lb{n + 1}") for n in range(balancers))
        self.new = tuple(self.host(name) for name in new)
        slaves = tuple(self.host(f"w{n + 1}") for n in range(workers))
        more.setdefault("api_endpoint", "10.0.0.100:8443" if on_masters else "10.0.0.100:6443")
        if vip:
            more["vip"] = "10.0.0.100"
        groups = {"masters": old, "etcd": own, "loadbalancers": lbs, "workers": slaves, "standby": self.new}
        self.fakes = context.Fakes(directory, self.new, **groups, **more)
        self.adds_to = becomes or ("etcd" if etcd else "masters")
        self.context = self.fakes.context
        planned_with = {"adds_to": self.adds_to}
        self.context.plan = self.context.plan.model_copy(update=planned_with)
        self.etcd = self.fakes.etcd = self.context.etcd = FakeEtcd(
            [FakeMember(n + 1, f"https://{h.address}:2380", h.name) for n, h in enumerate(own)]
        )
        self.machines = {h.name: Machine(h) for group in groups.values() for h in group}
        self.balancers: dict[str, FakeBalancer] = {}
        self.holder = "m1" if on_masters else "lb1"
        self.lb_hosts = BalancerHosts(self)
        self.starts = ApiStarts(self)
        self.blocked: set[tuple[str, str, int]] = set()
        self.sick: set[tuple[str, str]] = set()
        self.taken: set[str] = set()
        # The addresses of the API servers that refuse anonymous requests, and of those that no balancer reaches.
        self.without_anonymous: set[str] = set()
        self.behind_firewall: set[str] = set()
        self.other_flags: dict[str, dict[str, str]] = {}
        self.outages: list[str] = []
        self.events: list[str] = []
        self.heard: list[Callable[[str], None]] = []
        self.catches_up = True
        self.vip_moves = True
        # The exit status of what lets connections outlive the VIP's move.
        self.no_handover = 0
        # Whether the pause of the API servers for a new etcd leader fails, and how it ends.
        self.no_pause, self.pause_ends = 0, "freed"
        self.keeps_lease: set[str] = set()
        # Called with the host of an API server that is about to stop.
        self.stopping: list[Callable[[Host], None]] = []
        self.certificate = ""
        self._guard = threading.Condition()
        self._installed_settings: Settings = self.settings
        self._pki()
        self._wire()
        self._begin(old, own, lbs, slaves)
        self.fakes.shown = self._shown

    @staticmethod
    def host(name: str) -> Host:
        """Return the host called ``name``: m1 is 10.0.0.1, lb1 10.0.0.21, e1 10.0.0.31, w1 10.0.0.41."""
        kind = name.rstrip("0123456789")
        return context.host(name, {"m": 0, "lb": 20, "e": 30, "w": 40}[kind] + int(name.removeprefix(kind)))

    @property
    def settings(self) -> Any:
        return self.context.cluster.settings

    def groups(self) -> dict[str, list[str]]:
        """Return the inventory's groups as they are on the disk."""
        tree = parse_yaml((self.directory / "hosts.yml").read_text(encoding="utf-8"))
        return {group: list((entry or {}).get("hosts") or {}) for group, entry in tree["all"]["children"].items()}

    def lists(self) -> dict[str, list[str]]:
        """Return what each API server that runs knows of etcd, the addresses."""
        return {
            name: sorted(url.removeprefix("https://").removesuffix(":2379") for url in machine.lists)
            for name, machine in self.machines.items()
            if APISERVER in machine.units
        }

    def ready(self, address: str) -> bool:
        """Tell whether the API server at ``address`` is ready: it runs, and a voter that it knows answers."""
        machine = self._at(address)
        if machine is None or APISERVER not in machine.units or (machine.host.name, APISERVER) in self.sick:
            return False
        voters = [m for m in self.etcd.all if not m.learner]
        up = {m.url.replace(":2380", ":2379") for m in voters if m.runs and m.name}
        return len(up) >= quorum(len(voters)) and bool(up & set(machine.lists))

    def _passes_check(self, address: str) -> bool:
        return self.ready(address) and address not in self.without_anonymous | self.behind_firewall

    def session(self) -> FakeSession:
        """Return a session that begins now: the inventory read from the disk, everything private empty."""
        self.context.cluster = self._read()
        self.fakes.kube.server = ""
        scratch = self.directory / f"scratch-{len(list(self.directory.glob('scratch*')))}"
        scratch.mkdir()
        session = FakeSession(
            cluster=self.context.cluster,
            ssh=cast("Any", self.fakes.ssh),
            playbooks=cast("Any", self.fakes.playbooks),
            store=cast(
                "Store",
                VerifiedStore(self.directory, f"Kubernetes v{self.settings.kubernetes_version}", Store(self.settings)),
            ),
            clock=cast("Any", self.fakes.clock),
            scratch=scratch,
        )
        session.fakes = self.fakes
        return session

    # How it begins.

    def _pki(self) -> None:
        """Make the authorities once for all tests; the administrator's kubeconfig is of theirs."""
        target = self.settings.pki_dir
        self.settings.admin_kubeconfig.unlink()
        if "pki" in _CACHE:
            shutil.copytree(_CACHE["pki"].name, target)
        CREATE_PKI.apply(self.context, [])
        if "pki" not in _CACHE:
            _CACHE["pki"] = TemporaryDirectory(prefix="scaler-test-pki-")
            shutil.copytree(target, _CACHE["pki"].name, dirs_exist_ok=True)
            atexit.register(_CACHE["pki"].cleanup)

    def _wire(self) -> None:
        fakes = self.fakes
        for name, machine in self.machines.items():
            fakes.ssh.machines[name] = FakeMachine(facts(machine.host), files=machine.files)
        fakes.ssh.programs += [self._answer, self.lb_hosts.answer, self.starts.answer]
        fakes.kube.unreached = self._unreached
        fakes.playbooks.programs |= {
            "master_install.yml": self._install,
            "etcd_install.yml": self._install,
            "master_remove.yml": self._remove,
            "etcd_remove.yml": self._remove,
            "loadbalancer_remove.yml": self._front_removed,
            "apiserver_lists.yml": self._roll,
            "loadbalancer_install.yml": self._balance,
            "local_balancer.yml": self._balance,
        }
        fakes.playbooks.installed.append(self._joined)
        fakes.playbooks.removed.append(self._left)
        self.kubelets = FakeKubelets(fakes.kube, fakes.ssh, fakes.playbooks, self.new)

    def _begin(self, old: Sequence[Host], own: Sequence[Host], lbs: Sequence[Host], slaves: Sequence[Host]) -> None:
        urls = [f"https://{h.address}:2379" for h in own]
        for number, each in enumerate(own):
            self.machines[each.name].units.add(ETCD)
            self.machines[each.name].member = number + 1
            self._copy(self.machines[each.name], "etcd_pki", self._credentials(each, etcd_only=True))
        for each in old:
            machine = self.machines[each.name]
            machine.units |= {APISERVER, *CONTROLLERS}
            machine.lists = tuple([u for u in urls if each.address in u] + [u for u in urls if each.address not in u])
            self._list(machine, machine.lists)
            self._copy(machine, "kube_apiserver_pki", self._credentials(each, etcd_only=False))
            self.fakes.kube.add_node(
                each.name, address=each.address, labels=_ROLES, cidr=f"10.244.20{each.name[1:]}.0/24"
            )
        for each in slaves:
            cidr = f"10.244.{(210 + int(each.name[1:])) % 256}.0/24"
            self.fakes.kube.add_node(each.name, address=each.address, cidr=cidr)
        fronts = slaves if self.settings.loadbalancer == "local" else lbs
        for each in fronts:
            self.balancers[each.name] = FakeBalancer(self._passes_check)
            self.balancers[each.name].servers = {m.name: m.address for m in old}
            self.balancers[each.name].port = self.settings.api_port
            self.machines[each.name].units |= {KEEPALIVED} if self.settings.vip else set()
        self.lb_hosts.begin(fronts)
        self._endpoints()
        self._write_inventory()

    def _credentials(self, host: Host, *, etcd_only: bool) -> Path:
        """Return a directory with the credentials that init has given to ``host``."""
        directory = self.directory / "installed" / f"{host.name}-{etcd_only}"
        directory.mkdir(parents=True)
        for name, content in self._issue(host, etcd_only=etcd_only).items():
            (directory / name).write_bytes(content)
        return directory

    def _issue(self, host: Host, *, etcd_only: bool = False) -> dict[str, bytes]:
        return credentials.issue_files(self.context.cluster, host, self.context.clock.now(), etcd_only=etcd_only)

    def _write_inventory(self) -> None:
        cluster = self.context.cluster
        children = {}
        for group in ("masters", "etcd", "loadbalancers", "workers", "standby"):
            same = group == "etcd" and cluster.has_stacked_etcd
            hosts = {h.name: None if same else {"ansible_host": h.address} for h in getattr(cluster, group)}
            children[group] = {"hosts": hosts}
        text = yaml.safe_dump({"all": {"children": children}}, sort_keys=False)
        (self.directory / "hosts.yml").write_text(text, encoding="utf-8")
        self.context.cluster = self._read()

    def _read(self) -> Cluster:
        digest = hashlib.sha256((self.directory / "hosts.yml").read_bytes()).hexdigest()
        groups: Any = {name: tuple(self.host(each) for each in hosts) for name, hosts in self.groups().items()}
        return self.context.cluster.model_copy(update={"hosts_digest": digest, **groups})

    # Playbooks.

    def _install(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as playbooks pass it
        del check
        machine = self.machines[host.name]
        machine.claim = variables["scaler_claim"]
        machine.profile = variables.get(profiles.VARIABLE, machine.profile)
        machine.variables = {
            k: v for k, v in variables.items() if k.endswith(("_extra_args", "_environment", "etcd_config"))
        }
        for path, file in {**variables["kube_apiserver_files"], **variables["etcd_files"]}.items():
            machine.files[path] = Path(file).read_text(encoding="utf-8")
        master = "etcd_wanted" in variables and variables.get("kube_apiserver_pki") and self.adds_to == "masters"
        if variables["etcd_wanted"]:
            self._copy(machine, "etcd_pki", Path(variables["etcd_pki"]))
            initial = variables.get("etcd_initial_cluster", f"{host.name}=https://{host.address}:2380")
            if initial:
                machine.files.setdefault("/etc/etcd/etcd.yaml", initial)
        changed = False
        if master:
            self._copy(machine, "kube_apiserver_pki", Path(variables["kube_apiserver_pki"]))
            urls = variables.get("kube_apiserver_etcd_servers", [f"https://{host.address}:2379"])
            changed = self._list(machine, urls)
        every = [*([ETCD] if variables["etcd_wanted"] else []), *([APISERVER, *CONTROLLERS] if master else [])]
        why = ""
        for unit in every:
            if not why and unit in variables.get("scaler_run", every):
                why = self._start(machine, unit, changed=changed)
        self._inspect(machine)
        return why

    def _list(self, machine: Machine, urls: Iterable[str]) -> bool:
        before = machine.files.get("/etc/kubernetes/kube-apiserver.env")
        machine.files["/etc/kubernetes/kube-apiserver.env"] = ",".join(urls)
        return before != machine.files["/etc/kubernetes/kube-apiserver.env"]

    def _read_list(self, machine: Machine) -> None:
        if urls := machine.files.get("/etc/kubernetes/kube-apiserver.env"):
            machine.lists = tuple(urls.split(","))

    def _start(self, machine: Machine, unit: str, *, changed: bool) -> str:
        if unit in machine.units and not (unit == APISERVER and changed):
            return ""
        if unit == ETCD:
            why = self._member_starts(machine)
            if why:
                return f"{unit} does not start: {why}"
        if unit == APISERVER:
            self._stopped(machine, "restarted")
            self._read_list(machine)
            self._did(f"start {machine.host.name} {len(machine.lists)}")
        machine.units.add(unit)
        if unit == APISERVER:
            self._endpoints()
        return ""

    def _member_starts(self, machine: Machine) -> str:
        """Start etcd as it does: a first start needs the list's very URLs, a later one its own ID in the list."""
        url = f"https://{machine.host.address}:2380"
        found = self.etcd.at(url)
        config = machine.files.get("/etc/etcd/etcd.yaml")
        if config is None:
            return "open /etc/etcd/etcd.yaml: no such file or directory"
        if machine.member and (found is None or found.id != machine.member):
            return "the member has been permanently removed from the cluster"
        if not machine.member and {each.partition("=")[2] for each in config.split(",")} != {
            m.url for m in self.etcd.all
        }:
            return "error validating peerURLs: member count is unequal"
        assert found
        machine.member = found.id
        found.quota = machine.variables.get("etcd_config", {}).get("quota-backend-bytes", found.quota)
        self.etcd.start(machine.host.name, machine.host.address, catches_up=self.catches_up)
        return ""

    def _remove(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as above
        del variables, check
        machine = self.machines[host.name]
        for unit in sorted(machine.units - {"kubelet.service"}):
            self._stop(machine, unit)
        machine.claim, machine.member = {}, 0
        machine.files.clear()
        self._inspect(machine)
        return ""

    def _front_removed(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as above
        del variables, check
        self._did(f"front removed {host.name}")
        if KEEPALIVED in self.machines[host.name].units:
            self._stop(self.machines[host.name], KEEPALIVED)
        self.lb_hosts.vrrp.pop(host.name, None)
        self.balancers.pop(host.name, None)
        return ""

    def _stop(self, machine: Machine, unit: str) -> None:
        if unit == APISERVER and unit in machine.units:
            self._stopped(machine, "stopped")
            self._did(f"stop {machine.host.name}")
            if machine.host.name not in self.keeps_lease:
                self._endpoints(without=machine.host.address)
        if unit == KEEPALIVED:
            self._did(f"stop Keepalived {machine.host.name}")
        if unit == KEEPALIVED and self.holder == machine.host.name:
            others = [n for n in self.balancers if n != self.holder and KEEPALIVED in self.machines[n].units]
            self.holder = others[0] if others and self.vip_moves else self.holder
        if unit == ETCD:
            self.etcd.stop(machine.host.address)
        machine.units.discard(unit)

    def _has_clients(self, balancer: str) -> bool:
        # A balancer that never gets the VIP has no clients.
        return not self.settings.vip or KEEPALIVED in self.machines[balancer].units

    def _stopped(self, machine: Machine, how: str) -> None:
        for notify in self.stopping if APISERVER in machine.units else ():
            notify(machine.host)
        for name, balancer in self.balancers.items():
            if self._has_clients(name) and APISERVER in machine.units and machine.host.address in balancer.sends_to:
                self.outages.append(f"{machine.host.name} was {how} while {name} sent to it")
        # The next process reads the file again.
        if APISERVER in machine.units:
            self._read_list(machine)

    def _roll(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as above
        del check
        assert variables["scaler_run"] == []
        self._list(self.machines[host.name], variables["kube_apiserver_etcd_servers"])
        return ""

    def _balance(self, host: Host, variables: dict[str, Any], check: bool) -> str:  # noqa: FBT001 - as above
        servers = {each["name"]: each["address"] for each in variables["lb_masters"]}
        self._did(f"{'check' if check else 'put'} {host.name} {','.join(servers)}")
        balancer = self.balancers.get(host.name) or FakeBalancer(self._passes_check)
        if (why := balancer.put(servers, check=check)) or check:
            return why
        self.balancers[host.name], balancer.port = balancer, int(variables["api_endpoint"].rpartition(":")[2])
        self.lb_hosts.configure(host, variables)
        return ""

    def _joined(self, playbook: str, name: str) -> None:
        if playbook == "worker_install.yml":
            self.machines[name].units.add("kubelet.service")
            self._inspect(self.machines[name])

    def _left(self, playbook: str, name: str) -> None:
        if playbook == "worker_remove.yml":
            self.machines[name].units.discard("kubelet.service")
            self._inspect(self.machines[name])

    def _copy(self, machine: Machine, role: str, directory: Path) -> None:
        for path in directory.glob("*.*"):
            name = path.name
            if role == "etcd_pki":
                name = name.removeprefix("etcd-") if name.startswith("etcd-") else ""
            where = "/etc/kubernetes/encryption.yaml" if name == "encryption.yaml" else f"{_PKI[role]}/{name}"
            if name:
                machine.files.setdefault(where, path.read_text(encoding="utf-8"))

    def _did(self, event: str) -> None:
        """Remember what is about to be done; whoever listens may end scaler here."""
        self.events.append(event)
        for notify in self.heard:
            notify(event)

    def _inspect(self, machine: Machine) -> None:
        """Let the probe see what is there."""
        listeners = [
            {"port": port, "process": unit.removesuffix(".service")[:15]}
            for unit in sorted(machine.units)
            for port in PORTS.get(unit, ())
        ]
        if machine.host.name in self.starts.relays:
            listeners.append({"port": 6443, "process": "systemd"})
        left = sorted({str(Path(path).parent) for path in machine.files})
        probed = facts(machine.host, listeners=listeners, leftovers=left, receipt=machine.claim)
        self.fakes.ssh.machines[machine.host.name].facts = probed

    # What runs on machines.

    def _endpoints(self, without: str = "") -> None:
        """Let the Service ``kubernetes`` name the API servers that run."""
        shown = [m for name, m in self.machines.items() if name not in self.starts.hidden]
        up = [m.host.address for m in shown if APISERVER in m.units and m.host.address != without]
        subsets = [{"addresses": [{"ip": address} for address in up]}]
        endpoints = {
            "kind": "Endpoints",
            "metadata": {"name": "kubernetes", "namespace": "default"},
            "subsets": subsets,
        }
        self.fakes.kube.objects["Endpoints", "default", "kubernetes"] = endpoints

    def _at(self, address: str) -> Machine | None:
        return next((m for m in self.machines.values() if m.host.address == address), None)

    def balancer_at(self, endpoint: str) -> FakeBalancer | None:
        """Return the load balancer that gets new connections to ADDRESS:PORT."""
        address, _, port = endpoint.rpartition(":")
        machine = self._at(address)
        found = self.balancers.get(machine.host.name if machine else self.lb_hosts.holder_of(address))
        return found if found and str(found.port) == port else None

    def _unreached(self, server: str) -> str:
        refused = "dial tcp: connect: connection refused"
        if front := self.balancer_at(server):
            return "" if front.sends_to else refused
        if server:
            return "" if self.ready(server.rpartition(":")[0]) else refused
        fronts = [self.balancers[self.holder]] if self.holder in self.balancers else []
        if fronts:
            return "" if fronts[0].sends_to else refused
        return "" if any(self.ready(m.host.address) for m in self.machines.values()) else refused

    def _answer(self, host: Host, argv: list[str], stdin: str) -> SshResult | None:  # noqa: C901, PLR0911, PLR0912 - one case a program
        machine = self.machines[host.name]
        if self.fakes.ssh.machines[host.name].unreachable:
            return None
        match argv:
            case [_, "-", "api_clients.read"]:
                return SshResult(0, json.dumps(api_clients.report(self, machine, request_of(stdin))), "")
            case [_, "-", "parity.read"]:
                return SshResult(0, json.dumps(self._settings(machine, request_of(stdin))), "")
            case [_, "-", "running.commands"]:
                return SshResult(0, json.dumps(self._components(machine)), "")
            case [_, "-", "running.read"]:
                return SshResult(0, json.dumps(self._running(machine)), "")
            case [_, "-", "running.etcd_disk"] if member := self.etcd.at(f"https://{host.address}:2380"):
                return SshResult(0, json.dumps({"path": "/var/lib/etcd", "free": member.disk_free}), "")
            case [_, "-", "https.send"]:
                return self._https(machine, request_of(stdin))
            case [_, "-", "https.listen"]:
                return self._listen(machine, request_of(stdin))
            case [_, "-c", script, _, command, _] if "AF_UNIX" in script:
                return self._socket(host.name, command)
            case ["cat", "/etc/nginx/nginx.conf"]:
                servers = self.balancers[host.name].servers.values()
                return SshResult(0, "".join(f"  server {address}:6443 max_fails=1;\n" for address in servers), "")
            case ["test", "-e", "/var/lib/scaler/loadbalancer.json"]:
                return SshResult(int(host.name not in self.balancers), "", "")
            case ["cat", "/var/lib/scaler/master.json"] if machine.claim:
                return SshResult(0, json.dumps({"claim": machine.claim}), "")
            case ["ip", "-o", "address", "show"]:
                return SshResult(0, self._addresses(host), "")
            case ["cat", "/etc/kubernetes/kube-apiserver.env" as path]:
                return SshResult(0, f"ETCD_SERVERS={machine.files[path]}\n", "")
            case ["cat", "/etc/machine-id"]:
                return SshResult(0, f"machine-{host.name}\n", "")
            case [_, "-", operation] if operation in _VIP_EVENTS:
                self._did(f"{_VIP_EVENTS[operation]} {host.name}")
                return SshResult(self.no_handover, "", "no TEE target" if self.no_handover else "")
            case [_, "-", "api_server.pause"]:
                return returned(late=self.pause_ends == "late")
            case ["sh", "-c", _, "hold", name, _]:
                if name == "held":
                    self._did(f"freeze {host.name}")
                return SshResult(self.no_pause, "", "")
            case ["rm", "-f", path, _] if path.startswith(PLACE):
                self._did(f"free {host.name}")
                return SshResult(0, "", "")
            case [_, "-", "units.start_later"]:
                return returned()
            case ["systemctl", "--no-block", *_, verb, "etcd.service"]:
                self._did(f"request {verb} {host.name}")
                return self._stop_units(machine, [ETCD] if verb == "stop" else [])
            case [_, "-", "units.read_active"]:
                return returned(units=[unit for unit in request_of(stdin)["units"] if unit in machine.units])
            case [_, "-", "units.stop"]:
                return self._stop_units(machine, request_of(stdin)["units"])
            case [_, "-", "units.terminate"]:
                return self._stop_units(machine, [request_of(stdin)["unit"]])
            case [_, "-", "units.restart"] if request_of(stdin)["unit"] == APISERVER:
                return returned(error=self._start(machine, APISERVER, changed=True))
            case [_, "-", "units.start"]:
                return self._start_units(machine, request_of(stdin)["units"])
            case ["systemctl", "show", "--property=SubState", unit]:
                return SshResult(0, "SubState=running\n" if unit in machine.units else "SubState=dead\n", "")
            case [_, "-", "etcd.start.set_unlimited"]:
                machine.unlimited = request_of(stdin)["unlimited"]
                return returned()
        return None

    def _stop_units(self, machine: Machine, units: Sequence[str]) -> SshResult:
        for unit in units:
            if unit in machine.units:
                self._stop(machine, unit)
        self._inspect(machine)
        return returned()

    def _start_units(self, machine: Machine, units: Sequence[str]) -> SshResult:
        for unit in units:
            why = self._start(machine, unit, changed=False)
            self._inspect(machine)
            if why:
                return SshResult(1, "", why)
        return returned()

    def _shown(self, address: str, port: int) -> str:
        """Return the certificate that a server shows in its handshake: any of the authority's, for all it matters."""
        machine = self._at(address)
        front = self.balancer_at(f"{address}:{port}")
        if not (front and front.sends_to) and (machine is None or port not in machine.listens):
            raise UnreachableError(f"{address}:{port} shows no certificate: connection refused")
        return self.certificate or (self.settings.pki_dir / "ca.crt").read_text(encoding="utf-8")

    def _socket(self, name: str, command: str) -> SshResult:
        balancer = self.balancers.get(name)
        if not (balancer and balancer.runs):
            return SshResult(1, "", "Traceback\nFileNotFoundError: [Errno 2] No such file or directory")
        if command.startswith("set server"):
            _, _, server, _, state = command.split()
            self._did(f"{state} {name} {server.partition('/')[2]}")
        return SshResult(0, balancer.talk(command), "")

    def _addresses(self, host: Host) -> str:
        mine = [host.address, *self.lb_hosts.vips_on(host.name)]
        lines = (f"2: eth0    inet {address}/24 scope global eth0" for address in mine)
        return "\n".join(["1: lo    inet 127.0.0.1/8 scope host lo", *lines])

    def _running(self, machine: Machine) -> dict[str, Any]:
        """Tell processes with their arguments, and the certificates that are on the machine."""
        argv = {unit.removesuffix(".service"): [unit.removesuffix(".service")] for unit in machine.units}
        if "kube-apiserver" in argv:
            argv["kube-apiserver"].append(f"--etcd-servers={','.join(machine.lists)}")
        shown = {path: [text] for path, text in machine.files.items() if path.endswith(".crt")}
        own = machine.host.address
        clients = [m for m in self.machines.values() if f"https://{own}:6443" in {s for _, s in m.kubeconfigs.values()}]
        clients += [self.machines[name] for name, each in self.balancers.items() if own in each.sends_to]
        return {
            "components": argv,
            "certificates": shown,
            "etcd_listens": 2379 in machine.listens,
            "api_connections": [(own, each.host.address) for each in clients] if APISERVER in machine.units else [],
            "kubeconfigs": machine.kubeconfigs,
        }

    def _components(self, machine: Machine) -> dict[str, Any]:
        pki = "/etc/kubernetes/pki"
        server = {
            "etcd-servers": ",".join(machine.lists),
            "client-ca-file": f"{pki}/ca.crt",
            "etcd-cafile": f"{pki}/etcd-ca.crt",
            "service-account-key-file": f"{pki}/sa.pub",
            "service-account-signing-key-file": f"{pki}/sa.key",
            "encryption-provider-config": "/etc/kubernetes/encryption.yaml",
            "service-cluster-ip-range": self.settings.service_cidr,
            **self.other_flags.get(machine.host.name, {}),
        }
        argv = ["kube-apiserver", *(f"--{name}={value}" for name, value in server.items())]
        commands = {"kube-apiserver": argv, "kube-controller-manager": [], "kube-scheduler": []}
        return {"components": {name: words for name, words in commands.items() if f"{name}.service" in machine.units}}

    def _settings_of_units(self, machine: Machine) -> Settings:
        """Return the settings from which the units of ``machine`` were written."""
        del machine
        return self._installed_settings

    def _settings(self, machine: Machine, wanted: dict[str, Any]) -> dict[str, Any]:
        """Return what the script reads: the units as the roles write them, and the changes made by hand."""
        running = [name for name in wanted["names"] if f"{name}.service" in machine.units]
        config = machine.variables.get("etcd_config", {}) | (yaml.safe_load(machine.etcd_lines) or {})
        host = machine.host.model_copy(update={"variables": {**machine.variables, "etcd_config": config}})
        settings = self._settings_of_units(machine).model_copy(update={profiles.VARIABLE: machine.profile})
        cluster = self.context.cluster.model_copy(update={"settings": settings, "masters": (host,)})
        files = role_files.render(cluster, host, "master", {"etcd_wanted": True}).contents
        files |= {path: text.encode() for path, text in machine.files.items() if path != "/etc/etcd/etcd.yaml"}
        processes = {name: planned.planned_command(name, files, {}).model_dump() for name in running}
        if "kube-apiserver" in processes:
            other = self.other_flags.get(host.name, {})
            kept = [word for word in processes["kube-apiserver"]["argv"] if word[2:].partition("=")[0] not in other]
            processes["kube-apiserver"]["argv"] = [*kept, *(f"--{name}={value}" for name, value in other.items())]
        paths = [*wanted["paths"], *(path for each in processes.values() for path in parity.paths_in(each))]
        found = parity.follow(
            paths, wanted["own"], files.get, lambda top: sorted(path for path in files if str(Path(path).parent) == top)
        )
        return {"processes": processes, "files": found}

    def _https(self, machine: Machine, variables: dict[str, Any]) -> SshResult:
        errors = [self._asked(machine, ask) for ask in variables["requests"]]
        status = [int(why.removeprefix("HTTP ")) if why.startswith("HTTP ") else 0 if why else 200 for why in errors]
        responses = [{"status": s, "error": why} for s, why in zip(status, errors, strict=True)]
        return SshResult(0, json.dumps({"responses": responses}), "")

    def _asked(self, machine: Machine, ask: dict[str, Any]) -> str:
        local = ask["address"] == "127.0.0.1"
        target = machine if local else self._at(ask["address"])
        target, port = target or self.machines.get(self.lb_hosts.holder_of(ask["address"])), ask["port"]
        if target is None or (machine.host.name, target.host.name, port) in self.blocked:
            return "timed out"
        balancer = self.balancers.get(target.host.name)
        if balancer and port == (balancer.port or self.settings.api_port):
            return "" if balancer.sends_to else "EOF occurred in violation of protocol"
        if port not in target.listens and not self._hears(machine, target, port):
            return "[Errno 111] Connection refused"
        return self._served(target, port, ask)

    def _served(self, target: Machine, port: int, ask: dict[str, Any]) -> str:
        unit = next((unit for unit in target.units if port in PORTS.get(unit, ())), "")
        if (target.host.name, unit) in self.sick:
            return "HTTP 500"
        if (
            unit == ETCD
            and port not in target.listening
            and ask["path"].split("?")[0] not in {"/health", "/members", "/version"}
        ):
            return "HTTP 404"
        if unit == APISERVER:
            # The masters of the beginning have none here, and carry every name.
            own = target.files.get("/etc/kubernetes/pki/apiserver.crt")
            name = ask["name"] or ask["address"]
            if own and name not in names_in(own.encode()):
                return f"Hostname mismatch, certificate is not valid for {name!r}"
            readiness = "" if self.ready(target.host.address) else "HTTP 500"
            return "HTTP 401" if target.host.address in self.without_anonymous else readiness
        return ""

    def _listen(self, machine: Machine, variables: dict[str, Any]) -> SshResult:
        taken = machine.listens & set(variables["ports"]) or self.taken & {machine.host.name}
        if taken:
            return SshResult(1, "", "Traceback\nOSError: [Errno 98] Address already in use")
        with self._guard:
            machine.listening, machine.reached = tuple(variables["ports"]), set()
            self._guard.notify_all()
            # As long as the real one waits for its clients, cut short.
            self._guard.wait_for(lambda: len(machine.reached) >= variables["clients"], timeout=1.0)
            machine.listening = ()
        return SshResult(0, json.dumps({"clients": sorted(machine.reached)}), "")

    def _hears(self, machine: Machine, target: Machine, port: int) -> bool:
        """Tell whether the script that stands in for etcd listens there; it may be about to."""
        if port not in {2379, 2380}:
            return False
        with self._guard:
            if not self._guard.wait_for(lambda: port in target.listening, timeout=0.1):
                return False
            target.reached.add((machine.host.address, port))
            self._guard.notify_all()
        return True
