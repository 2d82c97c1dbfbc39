"""Jobs run as CronJobs, in the project's image and with the rights that scaler prints for them."""

from __future__ import annotations

import base64
import json
import os
import shlex
import shutil
from contextlib import ExitStack, contextmanager
from dataclasses import dataclass, field
from pathlib import Path
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.clock import SystemClock, wait_while
from scaler.clients.local.process import run
from scaler.jobs.history import JobRecord
from scaler.lab.tools import wait_until
from scaler.session.session import read_cluster
from tests.lab.conftest import NAME, Cluster, running_cluster
from tests.lab.image import TAG, built

if TYPE_CHECKING:
    from collections.abc import Iterator

pytestmark = pytest.mark.lab

# The node that runs the pods.
HOST = "n1"
VOLUMES = ("scaler-state", "scaler-store")
POD_USER = "65532:65532"


@pytest.fixture(scope="module")
def home(cluster: Cluster, tmp_path_factory: pytest.TempPathFactory) -> Cluster:
    """The cluster that runs the pods. SCALER_TEST_IMAGE names an archive of the image, which is then not built."""
    archive = cluster.where.root / "shared" / "scaler.tar"
    archive.unlink(missing_ok=True)
    if given := os.environ.get("SCALER_TEST_IMAGE"):
        shutil.copy(given, archive)
    else:
        with built(tmp_path_factory.mktemp("image")) as image:
            image.save(archive)
    cluster.have_workers(HOST)
    cluster.hosts[HOST].exec(["ctr", "--namespace=k8s.io", "images", "import", "/srv/shared/scaler.tar"], timeout=600)
    archive.unlink()
    return cluster


@dataclass
class CronJobs:
    """The jobs of ``target`` in ``home``. The inventory's remote is on the pods' volume, where both sides reach it."""

    home: Cluster
    target: Cluster
    checkout: Path
    records: list[JobRecord] = field(default_factory=list)

    @property
    def namespace(self) -> str:
        return f"scaler-jobs-{self.target.where.name}"

    @property
    def shared(self) -> Path:
        return self.home.where.root / "shared" / "cronjob"

    @property
    def remote(self) -> Path:
        return self.shared / "scaler-state" / "remote.git"

    def git(self, *argv: str) -> str:
        return run(["git", "-C", str(self.checkout), "-c", "user.name=ops", "-c", "user.email=ops@lab", *argv]).out

    def kubectl(self, *argv: str, stdin: str = "") -> str:
        return self.home.kubectl("--namespace", self.namespace, *argv, stdin=stdin)

    def scaler(self, *argv: str) -> dict[str, Any]:
        done = self.target.scaler(*argv, "--cluster", str(self.checkout), "--output", "json")
        assert done.status == 0, done
        data: dict[str, Any] = json.loads(done.out)["data"]
        return data

    def run_of(self, record: JobRecord) -> dict[str, Any]:
        return self.scaler("runs", "show", record.ran[-1].run)

    def prepare(self, host: str) -> None:
        """Put the inventory into git, with jobs that add and remove ``host``, and create the volumes."""
        shutil.copytree(self.target.where.inventory, self.checkout)
        grow = {"schedule": "* * * * *", "action": {"do": "add-node", "hosts": [host]}, "report": True}
        shrink = {"schedule": "0 0 1 1 *", "action": {"do": "remove-node", "hosts": [host]}, "enabled": False}
        (self.checkout / "jobs.yaml").write_text(json.dumps({"jobs": {"grow": grow, "shrink": shrink}}))
        (self.checkout / ".gitignore").write_text("pki/\nadmin.kubeconfig\n")
        for words in ("init --initial-branch=main", "add .", "commit --message=Begin"):
            self.git(*words.split())
        self.git("init", "--bare", str(self.remote))
        self.git("remote", "add", "origin", str(self.remote))
        self.git("push", "--set-upstream", "origin", "main")
        run(["chown", "--recursive", POD_USER, str(self.remote)])
        store, variables = (
            Path(read_cluster(self.target.where.name).settings.binaries),
            self.target.variables.read_text(),
        )
        for release in store.glob("*/v*"):
            if f'"{release.name[1:]}"' in variables or f"{release.relative_to(store)}/" in variables:
                shutil.copytree(release, self.shared / "scaler-store" / release.relative_to(store))
        self.home.kubectl("create", "namespace", self.namespace)
        claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "1Gi"}}}
        objects = [{"kind": "PersistentVolumeClaim", "metadata": {"name": "scaler-store"}, "spec": claim}]
        node = {"matchExpressions": [{"key": "kubernetes.io/hostname", "operator": "In", "values": [HOST]}]}
        for name in VOLUMES:
            spec = {
                "accessModes": ["ReadWriteOnce"],
                "capacity": {"storage": "10Gi"},
                "claimRef": {"namespace": self.namespace, "name": name},
                "local": {"path": f"/srv/shared/cronjob/{name}"},
                "nodeAffinity": {"required": {"nodeSelectorTerms": [node]}},
            }
            objects.append({"kind": "PersistentVolume", "metadata": {"name": name}, "spec": spec})
        self.kubectl("apply", "--filename=-", stdin=as_list([{"apiVersion": "v1", **each} for each in objects]))

    def install(self, *, remote: bool) -> None:
        """Follow the manual: apply what scaler prints, and run the command that it names."""
        options = (
            "--print",
            "cronjob",
            "--image",
            TAG,
            "--repository",
            "/state/remote.git",
            *["--remote", "--host-network"] * remote,
        )
        printed = self.scaler("job", "install", *options)
        (command,) = printed["commands"]
        create, apply = (shlex.split(part)[1:] for part in command.split(" | "))
        self.home.kubectl(*apply, stdin=self.home.kubectl(*create))
        if remote:
            self._copy_token()
        self.home.kubectl("apply", "--filename=-", stdin=as_list(printed["objects"]))

    def _copy_token(self) -> None:
        access = self.scaler("job", "install", "--print", "rbac", "--namespace", "default")["objects"]
        self.target.kubectl("apply", "--filename=-", stdin=as_list(access))

        def data() -> dict[str, str]:
            found: dict[str, str] = json.loads(self.target.kubectl("get", "secret/scaler-token", "-ojson")).get(
                "data", {}
            )
            return found

        wait_until(lambda: "token" in data(), "the token is issued", timeout=60)
        values = [f"--from-literal={key}={base64.b64decode(data()[key]).decode()}" for key in ("token", "ca.crt")]
        self.kubectl("create", "secret", "generic", "scaler-token", *values)

    def finish(self, job: str) -> None:
        """Wait until the pod of ``job`` has succeeded; the CronJob starts no other."""

        def pods() -> list[dict[str, Any]]:
            found = json.loads(self.kubectl("get", "pods", "--output=json"))["items"]
            return [each for each in found if each["metadata"]["name"].startswith(job)]

        def is_active() -> bool:
            return pods()[0]["status"]["phase"] not in {"Succeeded", "Failed"}

        assert not wait_while(SystemClock(), lambda: not pods(), timeout=120, every=2)
        self.kubectl("patch", "cronjob", job, '--patch={"spec": {"suspend": true}}')
        name = pods()[0]["metadata"]["name"]
        pending = wait_while(SystemClock(), lambda: pods()[0]["status"]["phase"] == "Pending", timeout=90, every=2)
        assert not pending, self.kubectl("get", "events")
        wait_while(SystemClock(), is_active, timeout=600, every=2)
        assert pods()[0]["status"]["phase"] == "Succeeded", self.kubectl("logs", name)
        (path,) = (self.shared / "scaler-state").glob(f"scaler/*/jobs/{job}/*.json")
        record = JobRecord.model_validate_json(path.read_bytes())
        assert record.health, self.kubectl("logs", name)
        self.records.append(record)
        run(["chown", "--recursive", "0:0", str(self.remote)])
        self.git("pull", "--ff-only")
        run(["chown", "--recursive", POD_USER, str(self.remote)])
        shutil.copy(self.checkout / "hosts.yml", self.target.inventory)

    def remove(self) -> None:
        self.home.kubectl("delete", "namespace", self.namespace, "--ignore-not-found", "--wait=false")
        self.home.kubectl("delete", "persistentvolume", *VOLUMES, "--ignore-not-found")
        self.target.kubectl(
            "delete",
            "clusterrole,clusterrolebinding,role,rolebinding",
            self.namespace,
            "-nkube-system",
            "--ignore-not-found",
        )
        self.target.kubectl("delete", "serviceaccount/scaler", "secret/scaler-token", "--ignore-not-found")
        shutil.rmtree(self.shared, ignore_errors=True)


def as_list(objects: list[dict[str, Any]]) -> str:
    return json.dumps({"apiVersion": "v1", "kind": "List", "items": objects})


@contextmanager
def cronjobs(home: Cluster, target: Cluster, host: str, directory: Path) -> Iterator[CronJobs]:
    jobs = CronJobs(home, target, directory / "checkout")
    try:
        jobs.prepare(host)
        yield jobs
        # A right that is missing for a part of the status, or of a step, does not fail the job.
        assert [(each.later, each.health.problems) for each in jobs.records if each.health] == [((), ())] * len(
            jobs.records
        )
        assert [run["events"][-1]["data"] for run in map(jobs.run_of, jobs.records)] == [{"status": "done"}] * len(
            jobs.records
        )
    finally:
        jobs.remove()


def assert_added(jobs: CronJobs, host: str) -> None:
    """The node takes pods, git has the change, and the run is known on the pods' volume and on this machine."""
    assert not jobs.target.nodes()[host]["spec"].get("unschedulable")
    assert host in {each.name for each in read_cluster(str(jobs.checkout)).workers}
    newest = jobs.scaler("runs", "list")["runs"][0]
    assert (newest["job"], newest["hosts"], newest["status"]) == ("grow", [host], "done")
    assert newest["run"] in jobs.git("log", "-1")
    (report,) = (jobs.shared / "scaler-state").glob(f"scaler/*/jobs/grow/*.{newest['run']}.html")
    assert newest["run"] in report.read_text()


def test_a_cronjob_adds_a_node_to_its_own_cluster_and_one_with_a_token_removes_it(
    home: Cluster, tmp_path: Path
) -> None:
    with cronjobs(home, home, "n2", tmp_path) as jobs:
        jobs.install(remote=False)
        jobs.finish("grow")
        assert_added(jobs, "n2")
        (jobs.checkout / "jobs.yaml").write_text(
            (jobs.checkout / "jobs.yaml").read_text().replace("* * * * *", "0 0 1 1 *")
        )
        jobs.install(remote=True)
        jobs.kubectl("create", "job", "shrink-now", "--from=cronjob/shrink")
        jobs.finish("shrink")
        assert "n2" not in home.nodes()
        assert "n2" in {each.name for each in read_cluster(str(jobs.checkout)).standby}


@contextmanager
def connected(home: Cluster, target: Cluster) -> Iterator[None]:
    """Route between the hosts of two labs."""
    bridges = (home.where.bridge, target.where.bridge)
    with ExitStack() as undo:
        for source, destination in (bridges, bridges[::-1]):
            rule = ["FORWARD", "-i", source, "-o", destination, "-j", "ACCEPT"]
            run(["iptables", "-w", "-I", *rule])
            undo.callback(run, ["iptables", "-w", "-D", *rule])
        yield


@pytest.mark.alone
def test_a_cronjob_adds_a_node_to_a_second_cluster(home: Cluster, tmp_path: Path) -> None:
    name = f"{NAME}-far"
    with (
        running_cluster(name, tmp_path / "state", up=("--workers", "1")) as target,
        connected(home, target),
        cronjobs(home, target, "n1", tmp_path) as jobs,
    ):
        jobs.install(remote=True)
        jobs.finish("grow")
        assert_added(jobs, "n1")
