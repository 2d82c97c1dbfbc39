"""The lab's hosts are switched by BMCs on loopback: n2 by IPMI, n1 and n3 by Redfish."""

from __future__ import annotations

import json
import signal
import sys
import threading
from datetime import UTC, datetime
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest
from ruamel.yaml import YAML

from scaler.autoscaler import certificates
from scaler.clients.kube import Kube, resources
from scaler.clients.local.process import run
from scaler.lab.tools import wait_until
from scaler.model.machine_pools import POOL_LABEL
from tests.lab.autoscaler import Driven
from tests.servers import bmc

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.lab.machine import LabMachine
    from tests.lab.conftest import Cluster

pytestmark = pytest.mark.lab

POOL = ("n1", "n2", "n3")
VARIABLES = """
hooks:
  - {{name: log, command: [sh, -c, 'cat >> "$0"', "{calls}"], at: [before-add, before-drain, after-remove]}}
pools:
  web:
    min: 1
    standby_power: off
    power_timeout: 90s
    power_password: {password}
"""


class Cable:
    """Connects a BMC to a host of the lab; a BMC does not wait for the boot."""

    def __init__(self, host: LabMachine) -> None:
        self._host = host

    @property
    def running(self) -> bool:
        return self._host.running

    def switch(self, *, on: bool) -> None:
        if on == self.running:
            raise PermissionError("not in this state")
        self._host.kill()
        if on:
            threading.Thread(target=self._host.power_on).start()


@pytest.fixture
def powered(cluster: Cluster, tmp_path: Path) -> Iterator[Cluster]:
    """The cluster without workers, with n1 to n3 in a pool whose password is in the vault."""
    cluster.have_workers()
    variables, environment, hosts = cluster.variables.read_text(), cluster.environment, cluster.inventory.read_bytes()
    (tmp_path / "vault").write_text("the vault's key")
    cluster.environment = {**environment, "ANSIBLE_VAULT_PASSWORD_FILE": str(tmp_path / "vault")}
    vault = [str(Path(sys.executable).with_name("ansible-vault")), "encrypt_string"]
    password = run(vault, stdin=bmc.PASSWORD, env=cluster.environment).out
    cables = {name: Cable(cluster.hosts[name]) for name in POOL}
    # The system UUIDs, as kubelets read them.
    read = ["sh", "-c", "cat /sys/class/dmi/id/product_uuid || cat /etc/machine-id"]
    uuids = {name: cluster.hosts[name].exec(read).out.strip() for name in POOL}
    with bmc.redfish(tmp_path, cables, uuids) as by_redfish, bmc.ipmi(cables["n2"]) as by_ipmi:
        try:
            cluster.variables.write_text(variables + VARIABLES.format(calls=tmp_path / "calls", password=password))
            document = YAML().load(hosts)
            for name, settings in {**by_redfish, "n2": by_ipmi}.items():
                own = {key: value for key, value in settings.items() if key != "power_password"}
                document["all"]["children"]["standby"]["hosts"][name].update(own, pool="web")
            YAML().dump(document, cluster.inventory)
            yield cluster
        finally:
            cluster.environment = environment
            cluster.variables.write_text(variables)
            (cluster.where.inventory / "jobs.yaml").unlink(missing_ok=True)
            cluster.pristine()
    written = [*cluster.state.rglob("*.json*"), tmp_path / "calls"]
    assert [path for path in written if "s3cret" in path.read_text()] == []


def succeeds(cluster: Cluster, *argv: str) -> dict[str, Any]:
    done = cluster.scaler(*argv, "--cluster", str(cluster.where.inventory), "--output", "json")
    assert (done.status, "s3cret" in done.out + done.err) == (0, False), done
    return dict(json.loads(done.out)["data"])


def running(cluster: Cluster) -> list[str]:
    return [name for name in POOL if cluster.hosts[name].running]


def pod(cluster: Cluster, name: str, **spec: Any) -> dict[str, Any]:
    image = YAML().load(cluster.variables)["verify_image"]
    container = {"name": "main", "image": image, "command": ["sleep", "3600"]}
    spec = {"containers": [container], "terminationGracePeriodSeconds": 0, **spec}
    return {"apiVersion": "v1", "kind": "Pod", "metadata": {"name": name}, "spec": spec}


def get(cluster: Cluster, *what: str) -> Any:
    return json.loads(cluster.kubectl("get", *what, "-o", "json"))


def test_a_job_switches_two_machines_off_and_the_autoscaler_brings_one_back(powered: Cluster, tmp_path: Path) -> None:
    succeeds(powered, "scale", "--pool", "web", "--to", "3", "--yes")
    powered.kubectl("annotate", "node", "n1", "cluster-autoscaler.kubernetes.io/scale-down-disabled=true")
    night = {"schedule": "daily", "action": {"do": "scale", "pool": "web", "to": 1}}
    YAML().dump({"cluster": powered.where.name, "jobs": {"night": night}}, powered.where.inventory / "jobs.yaml")
    record = succeeds(powered, "job", "run", "night")
    assert (sorted(record["removed"]), record.get("later"), running(powered)) == (["n2", "n3"], None, ["n1"])
    states = succeeds(powered, "status")["power"]
    assert {name: each["state"] for name, each in states.items()} == {"n1": "on", "n2": "off", "n3": "off"}

    certificates.create_certificates(tmp_path / "pki", ["127.0.0.1"], datetime.now(UTC))
    server = Driven(powered, tmp_path / "pki")
    powered.kubectl("cordon", "n1")
    powered.kubectl("create", "-f", "-", stdin=json.dumps(pod(powered, "waiting", nodeSelector={POOL_LABEL: "web"})))
    try:
        server.start()
        # What the Cluster Autoscaler does for a pod that fits on no node.
        powered.kubectl("wait", "--for=condition=PodScheduled=False", "pod/waiting")
        server.call("NodeGroupIncreaseSize", id="web", delta=1)
        wait_until(lambda: server.machines() == {"n1": 1, "n2": 1}, "n2 has joined", timeout=150)
        powered.kubectl("wait", "--for=condition=Ready", "pod/waiting", "node/n2")
        assert (get(powered, "pod/waiting")["spec"]["nodeName"], running(powered)) == ("n2", ["n1", "n2"])
    finally:
        server.end(signal.SIGTERM)
        powered.kubectl("delete", "pod/waiting", "--force")

    assert succeeds(powered, "add-node", "n3", "--yes")["added"] == ["n3"]
    calls = [json.loads(line) for line in (tmp_path / "calls").read_text().splitlines()]
    actions = [each["action"] for each in calls if each["host"]["name"] == "n2"]
    assert actions == ["before-add", "before-drain", "after-remove", "before-add"]


def test_a_worker_that_does_not_answer_is_power_cycled_only_by_its_own_bmc(powered: Cluster) -> None:
    succeeds(powered, "add-node", "n1", "--yes")
    powered.hosts["n1"].kill()
    wait_until(lambda: "NotReady" in powered.kubectl("get", "node/n1"), "n1 is not Ready", timeout=120)
    correct = powered.inventory.read_text()
    document = YAML().load(correct)
    groups = document["all"]["children"]
    n1, n3 = groups["workers"]["hosts"]["n1"], groups["standby"]["hosts"]["n3"]
    n1["power_address"], n3["power_address"] = n3["power_address"], n1["power_address"]
    YAML().dump(document, powered.inventory)
    code, result = powered.change("repair", "--after", "1s", "--boot-timeout", "30s")
    assert (code, "UUID" in result["error"]["message"], running(powered)) == (4, True, ["n2", "n3"]), result
    powered.inventory.write_text(correct)
    assert succeeds(powered, "repair", "--after", "1s", "--yes")["rebooted"] == ["n1"]


def test_the_volume_of_a_lost_host_that_is_off_detaches_at_once(powered: Cluster) -> None:
    succeeds(powered, "add-node", "n1", "--yes")
    size = {"accessModes": ["ReadWriteOnce"], "storageClassName": ""}
    volume = {**size, "capacity": {"storage": "1Mi"}, "csi": {"driver": "disk.example.com", "volumeHandle": "1"}}
    claim = {**size, "resources": {"requests": {"storage": "1Mi"}}, "volumeName": "disk"}
    volumes = [{"name": "disk", "persistentVolumeClaim": {"claimName": "disk"}}]
    writer = pod(powered, "writer", nodeName="n1", volumes=volumes)
    writer["spec"]["containers"][0]["volumeMounts"] = [{"name": "disk", "mountPath": "/disk"}]
    objects = [
        {"apiVersion": "v1", "kind": "PersistentVolume", "metadata": {"name": "disk"}, "spec": volume},
        {"apiVersion": "v1", "kind": "PersistentVolumeClaim", "metadata": {"name": "disk"}, "spec": claim},
        writer,
    ]
    manifest = json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})
    powered.kubectl("create", "-f", "-", stdin=manifest)
    try:
        wait_until(lambda: bool(get(powered, "volumeattachments")["items"]), "an attachment is requested", timeout=60)
        # What the CSI driver's attacher does.
        name = get(powered, "volumeattachments")["items"][0]["metadata"]["name"]
        kube = Kube.connect(powered.where.inventory / "admin.kubeconfig")
        kube.patch(resources.VOLUME_ATTACHMENTS, name, {"status": {"attached": True}}, subresource="status")
        both = {"volumesAttached", "volumesInUse"}
        wait_until(lambda: both <= get(powered, "node/n1")["status"].keys(), "the volume is in use", timeout=60)
        powered.hosts["n1"].kill()
        wait_until(lambda: "NotReady" in powered.kubectl("get", "node/n1"), "n1 is not Ready", timeout=120)
        data = succeeds(powered, "remove-node", "n1", "--dead", "--force", "--yes")
        assert "volumes_released" in data["seconds"]
        assert get(powered, "volumeattachments")["items"] == []
    finally:
        powered.kubectl("delete", "-f", "-", "--force", "--ignore-not-found", "--wait=false", stdin=manifest)
