"""What the operator of a soak can do on the lab's hosts. Each action is printed."""
# ruff: noqa: T201 - the output is the story of the cluster

from __future__ import annotations

import json
import re
import time
from pathlib import Path
from typing import TYPE_CHECKING, Any

import yaml

from scaler.lab import inventory
from tests.lab.inventory_edits import move_host, set_variables
from tests.lab.relabel import RELABEL, older_patch
from tests.lab.site.api import ApiSite
from tests.lab.site.api.hosts import SiteHosts
from tests.life.advice import Result, command_line
from tests.life.commands import host_words
from tests.life.edits import Editor

if TYPE_CHECKING:
    from tests.lab.conftest import Cluster

GROUPS = ("masters", "etcd", "workers", "loadbalancers", "standby")
# A host on standby that no command and no fault gets: it has the site's servers, and the applications' load balancer.
FRONT = "m4"
FRONT_CONFIG = """
global
    stats socket /run/haproxy/admin.sock level admin expose-fd listeners
defaults
    mode tcp
listen idle
    bind 127.0.0.1:9000
"""
# Prints the units that it starts.
START_STOPPED = """
for unit in etcd kube-apiserver kube-controller-manager kube-scheduler kubelet kube-proxy; do
    [ -e /etc/systemd/system/$unit.service ] || continue
    case $(systemctl is-active $unit) in
        inactive|failed) systemctl enable --quiet $unit; systemctl start --no-block $unit; echo $unit ;;
    esac
done
"""


class LabSite:
    """``lost`` are the hosts that a run was told are permanently lost."""

    def __init__(self, cluster: Cluster) -> None:
        self.cluster, self.name = cluster, cluster.where.name
        self.editor = Editor(self)
        self.lost: set[str] = set()
        self._vip_endpoint = self._variables()["api_endpoint"]
        self._writes: set[str] = set()
        # The writes that each snapshot has, by its path.
        self._snapshots: dict[str, set[str]] = {}

    def words(self) -> dict[str, list[str]]:
        """Return what the placeholders of the commands can stand for now."""
        hosts, variables = self.cluster.hosts, self._variables()
        children = yaml.safe_load(self.cluster.inventory.read_text())["all"]["children"]
        groups = {group: list((children.get(group) or {}).get("hosts") or ()) for group in GROUPS}
        groups["standby"].remove(FRONT)
        words = host_words(groups, [name for name in hosts if self.is_off(name)])
        return words | {
            "version": [variables["kubernetes_version"]],
            "etcd_version": [variables["etcd_version"]],
            "endpoint": [self._vip_endpoint, *(f"{hosts[name].address}:6443" for name in words["balancer"])],
            "snapshot": [path for path in self._snapshots if Path(path).exists()],
            "run": [],
        }

    @property
    def has_vip(self) -> bool:
        return bool(self._variables()["api_endpoint"] == self._vip_endpoint)

    def api_site(self) -> ApiSite:
        """Return the webhooks, logins and names of the site, for the present endpoint."""
        return ApiSite(self.cluster, {"endpoint": self._variables()["api_endpoint"]}, FRONT)

    def is_redundant(self) -> bool:
        """Return whether the API outlasts the loss of any host."""
        words = self.words()
        return len(words["master"]) >= 3 and len(words["balancer"]) >= 2

    # Commands.

    def run(self, line: str) -> Result:
        self.announce(line)
        return self.record(self._run_silently(line))

    def announce(self, line: str) -> None:
        print(f"{time.strftime('%T')} scaler {line}")
        if snapshot := re.match(r"restore .*--snapshot (\S+)", line):
            self._writes &= self._snapshots[snapshot[1]]

    def record(self, result: Result) -> Result:
        for text in result.describe():
            print(f"    {text}")
        assert "internal error" not in result.error["message"]
        if result.line == "snapshot" and result.code == 0:
            self._snapshots[result.data["snapshot"]] = set(self._writes)
        if result.data.get("run"):
            self.lost.update(result.data.get("plan", {}).get("dead", ()))
        return result

    def status(self) -> Result:
        """Run status; give problems the time to pass, unless there is something to do at once."""
        status = self._run_silently("status")
        has_work = status.data.get("runs") or status.data.get("missing_nodes")
        if status.code and not has_work and not any(map(self.is_off, self.words()["host"])):
            status = self._run_silently("status --wait=90s")
        for problem in status.data.get("problems", ()):
            print(f"    status: {problem['message']}\n      next: {problem['next']}")
        return status

    def _run_silently(self, line: str) -> Result:
        done = self.cluster.scaler(*command_line(line, self.name))
        if line.startswith("kubectl"):
            return Result(line, {"exit_code": done.status, "error": {"message": done.err, "hint": ""}})
        assert done.out, f"scaler {line} does not run as printed: {done.err}"
        return Result(line, json.loads(done.out))

    # The inventory.

    def read_variable(self, name: str) -> dict[str, Any]:
        return dict(self._variables().get(name, {}))

    def write_variable(self, name: str, fields: dict[str, Any]) -> None:
        print(f"# the inventory gets {name}: {fields}")
        self.cluster.variables.write_text(yaml.safe_dump(self._variables() | {name: fields}, sort_keys=False))

    def move_host(self, name: str, group: str) -> None:
        print(f"# the inventory lists {name} under {group}")
        groups = ["masters", "etcd"] if group == "masters" else [group]
        move_host(self.cluster, name, *groups)

    # Hosts.

    def start_servers(self) -> None:
        """Start the site's issuer, webhook and name server, and name them in the inventory."""
        servers = SiteHosts(self.cluster.hosts, FRONT)
        servers.set_up()
        set_variables(self.cluster, **servers.variables())

    def start_front(self) -> None:
        # Otherwise scale could make it a worker.
        set_variables(self.cluster, pools={"front": {"max": 0}})
        move_host(self.cluster, FRONT, "standby", pool="front")
        script = "cat > /etc/haproxy/haproxy.cfg; systemctl restart haproxy"
        self.cluster.hosts[FRONT].exec(["sh", "-ec", script], stdin=FRONT_CONFIG)

    def forget_front_connections(self) -> None:
        """Delete the nodes' conntrack entries for the load balancer, so that a fault does not count for the next round.

        An entry that leads to a dead pod stays for minutes, and catches the next connection from the same port.
        """
        hosts = self.cluster.hosts
        for name in self.words()["node"]:
            # It fails if there is no such entry.
            hosts[name].exec(["conntrack", "--delete", f"--orig-src={hosts[FRONT].address}"], check=False)

    def is_off(self, name: str) -> bool:
        return name in self.cluster.hosts and not self.cluster.hosts[name].running

    def power_off(self, name: str) -> None:
        print(f"# {name} dies")
        self.cluster.hosts[name].kill()

    def wait_until_loss_is_noticed(self) -> None:
        """Wait until no Node of a host that is off is Ready; without the API, this fails at once."""
        for name in filter(self.is_off, self.words()["node"]):
            self.run(f"kubectl --cluster {self.name} -- wait --for=condition=Ready=Unknown --timeout=2m node/{name}")

    def bring_back(self, name: str) -> bool:
        if not self.is_off(name) or name in self.lost:
            return False
        print(f"# {name} returns")
        self.cluster.hosts[name].power_on()
        return True

    def start_services(self, name: str) -> bool:
        if name not in self.cluster.hosts or self.is_off(name):
            return False
        started = self.cluster.hosts[name].exec(["sh", "-c", START_STOPPED]).out.split()
        if started:
            print(f"ssh {name} systemctl enable --now {' '.join(started)}")
        return bool(started)

    def restart(self, name: str, unit: str) -> None:
        if not self.is_off(name):
            print(f"ssh {name} systemctl restart {unit}")
            self.cluster.hosts[name].exec(["systemctl", "restart", unit], timeout=200)

    def sleep(self, seconds: int) -> None:
        time.sleep(seconds)

    def change_controller(self) -> None:
        state = self.cluster.state
        self.cluster.state = state.with_name("second" if state.name == "first" else "first")
        self.cluster.environment["SCALER_STATE_DIR"] = str(self.cluster.state)
        print(f"# on the {self.cluster.state.name} controller")

    def fall_behind(self) -> None:
        """Let a scheduler and a kubelet report the previous patch, so that an upgrade needs no second release."""
        words, version = self.words(), self.cluster.kubernetes
        older = older_patch(version)
        for name, component in ((words["master"][0], "kube-scheduler"), (words["node"][-1], "kubelet")):
            if not self.is_off(name):
                print(f"# {component} on {name} has version {older}")
                self.cluster.hosts[name].exec(["python3", "-c", RELABEL, component, version, older], timeout=200)

    def restock(self) -> None:
        """Put the hosts that have left the inventory on standby; a lost one is reinstalled first."""
        for name in filter(self.is_off, self.cluster.hosts):
            print(f"# {name} is reinstalled")
            self.cluster.reset_host(name)
            SiteHosts(self.cluster.hosts, FRONT).let_resolve(name)
        self.lost.clear()
        inventory._extend(self.cluster.inventory, list(self.cluster.hosts.values()))

    # Writes.

    def write(self, name: str) -> None:
        self.cluster.kubectl("create", "configmap", name)
        self._writes.add(f"configmap/{name}")

    def must_have_all_writes(self) -> None:
        lost = self._writes.difference(self.cluster.kubectl("get", "configmaps", "--output=name").split())
        assert not lost, f"no command has given up these writes: {sorted(lost)}"

    def _variables(self) -> dict[str, Any]:
        return dict(yaml.safe_load(self.cluster.variables.read_text()))
