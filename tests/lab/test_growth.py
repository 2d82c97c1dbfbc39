"""One add-master gives Kubernetes the hard way three masters. Each test continues after the one before it."""

import base64
import json
import shlex
from datetime import UTC, datetime
from pathlib import Path
lazy from collections.abc import Iterator

import pytest

from scaler.lab import images
from scaler.lab.layout import Lab
from scaler.lab.layouts import LabLayout
from scaler.lab.tools import wait_until
from scaler.pki.certificates import SERVER, CertificateSubject, issue, new_ca
from tests.lab import site
from tests.lab.endpoints import MASTERS, WORKERS, MovingCluster
from tests.lab.foreign import NAME, Foreign, started
from tests.lab.masters import differences, read_until
from tests.lab.site import applications
from tests.lab.writing import FULL, Pace, writing
from tests.messages import naming

pytestmark = [pytest.mark.lab, pytest.mark.alone]

HOSTS = (*MASTERS, *WORKERS)
UNIT = "/etc/systemd/system/etcd.service"
# The beginning of a step or the end of a round, with its hosts.
type Moment = tuple[str, ...]
LAST_TO_ROLL_BACK = ("learner_caught_up", "m2")


def hard_way(home: Path) -> Iterator[Foreign]:
    with started(LabLayout.hard_way_2025, home, ["--workers=3"], ["--masters=3"]) as found:
        # Without it, no API server of the guide reaches a webhook.
        found.shell("m1", f"ip route add 10.0.0.0/24 via {found.hosts['n2'].address}")
        code, result = found.adopt("prod")
        assert code == 0, result
        yield found


def moving(foreign: Foreign) -> MovingCluster:
    return MovingCluster(Lab(NAME), foreign.home / "prod", foreign.environment)


def add_master(foreign: Foreign) -> list[str]:
    hosts = [f"{name}={foreign.hosts[name].address}" for name in MASTERS[1:]]
    return ["add-master", *hosts, f"--vip={moving(foreign).vip}"]


def kill_at_next_step(cluster: MovingCluster, passed: set[Moment], *argv: str) -> Moment | None:
    """Kill a command at the first moment that is not among ``passed``, and add that; None if the command succeeds."""
    moment = None
    with cluster.start(*argv, "--yes", output="jsonl") as process:
        for event in map(json.loads, process.stdout or ()):
            reached = (event.get("step") or event.get("kind"), *event.get("hosts", ()))
            if event.get("kind") in {"step-intent", "run-ended"} and reached not in passed:
                moment = reached
                passed.add(moment)
                process.kill()
                break
    assert moment or event["exit_code"] == 0, (sorted(passed), event.get("error") or event)
    wait_until(lambda: not cluster.kube.within(2).why_not_ready(), "the API is back", timeout=120)
    return moment


def unfinished_runs(cluster: MovingCluster) -> list[str]:
    return [each["run"] for each in cluster.does("runs", "list", "--unfinished")["runs"]]


def must_be_highly_available(cluster: MovingCluster) -> None:
    status = cluster.does("status")
    assert [member["healthy"] for member in status["etcd"]["members"]] == [True] * 3
    assert [*map(cluster.peers, WORKERS)] == [{f"{cluster.vip}:8443"}] * 2
    assert cluster.does("adopt", "--refresh")["differences"] == []
    assert "refused_commands" not in (cluster.inventory / "group_vars/all.yml").read_text()
    assert unfinished_runs(cluster) == []


class TestRolledBack:
    @pytest.fixture(scope="class")
    @staticmethod
    def foreign(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
        yield from hard_way(tmp_path_factory.mktemp("home"))

    def test_other_clients_of_etcd_are_named(self, foreign: Foreign) -> None:
        url = f"http://{foreign.hosts['m1'].address}:2379"
        restart = "systemctl daemon-reload; systemctl kill --signal=KILL etcd; systemctl restart etcd"
        foreign.shell("m1", f"sed -i.old 's,listen-client-urls ,&{url}\\,,' {UNIT}; {restart}")
        foreign.shell("m1", f"echo '0 1 * * * root etcdctl --endpoints={url} snapshot save /x' > /etc/crontab")
        foreign.shell("n1", f"systemd-run --unit=client bash -c 'exec 3<>/dev/tcp/{url[7:-5]}/2379; sleep 600'")
        try:
            result = moving(foreign).envelope(*add_master(foreign), "--yes")
        finally:
            foreign.shell("n1", "systemctl stop client")
            foreign.shell("m1", f"rm /etc/crontab; mv {UNIT}.old {UNIT}; {restart}")
        _, *clients = result["error"]["message"].splitlines()
        assert (result["exit_code"], clients) == (5, ["m1: /etc/crontab", naming("n1", "connected")])

    def test_before_the_promotion_a_rollback_restores_each_byte(self, foreign: Foreign) -> None:
        cluster = moving(foreign)
        before = cluster.files("m1", *WORKERS)
        passed = set[Moment]()
        while LAST_TO_ROLL_BACK not in passed:
            moment = kill_at_next_step(cluster, passed, *add_master(foreign))
            (run,) = unfinished_runs(cluster)
            cluster.does("runs", "rollback", run, "--yes")
            assert differences(before, cluster.files("m1", *WORKERS)) == [], moment
            assert foreign.shell("m1", "etcdctl member list").count("http://127.0.0.1:23") == 2, moment
            assert unfinished_runs(cluster) == [], moment


class TestResumed:
    @pytest.fixture(scope="class")
    @staticmethod
    def foreign(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
        yield from hard_way(tmp_path_factory.mktemp("home"))

    def test_killed_at_each_step_it_continues_to_the_endpoint(self, foreign: Foreign) -> None:
        cluster = moving(foreign)
        argv, passed = add_master(foreign), set[Moment]()
        while kill_at_next_step(cluster, passed, *argv):
            argv = ["runs", "resume"] if unfinished_runs(cluster) else add_master(foreign)
        assert {"etcd_moved_to_tls", "member_promoted", "endpoint_written"} <= {step for step, *_ in passed}
        must_be_highly_available(cluster)


class TestOneCommand:
    @pytest.fixture(scope="class")
    @staticmethod
    def foreign(tmp_path_factory: pytest.TempPathFactory) -> Iterator[Foreign]:
        yield from hard_way(tmp_path_factory.mktemp("home"))

    def test_without_an_endpoint_the_refusal_has_the_command(self, foreign: Foreign) -> None:
        *argv, _ = add_master(foreign)
        result = moving(foreign).envelope(*argv, "--yes")
        assert (result["exit_code"], result["error"]["hint"]) == (4, naming(f"scaler {shlex.join(argv)} --vip ADDRESS"))

    def test_the_api_is_away_once_and_no_write_is_lost(self, foreign: Foreign) -> None:
        cluster = moving(foreign)
        # The writer at the first master stops before that is restarted behind the VIP.
        pace = Pace(every=0.1, patience=1)
        with cluster.start(*add_master(foreign), "--yes", output="jsonl") as process:
            with writing(
                Lab(NAME), "old", endpoint=cluster.server("m1"), pace=pace, inventory=cluster.inventory
            ) as old:
                read_until(process, "step-done", "endpoint_written")
            with writing(Lab(NAME), "vip", pace=FULL, inventory=cluster.inventory) as new:
                result = json.loads(process.communicate(timeout=600)[0].splitlines()[-1])
        assert (result["exit_code"], result["data"]["added"]) == (0, ["m2", "m3"]), result
        renamed = [step["hosts"] for step in result["data"]["plan"]["steps"] if step["step"] == "endpoint_name_added"]
        assert renamed == [["m1"]]
        assert [seconds > 2 for seconds, _ in old.figures["gaps"][:2]] in ([True], [True, False]), old.figures
        assert (old.figures["lost"], new.figures["lost"], new.figures["failures"]) == ([], [], [])
        must_be_highly_available(cluster)

    def test_local_clients_keep_etcd_and_kubelets_do_not_get_it(self, foreign: Foreign) -> None:
        assert foreign.shell("m1", "etcdctl member list").count("started") == 3
        for name in ("crt", "key"):
            foreign.hosts["m1"].exec(
                ["tee", f"/root/{name}"], stdin=foreign.shell("n1", f"cat /var/lib/kubelet/kubelet.{name}")
            )
        etcdctl = [
            "etcdctl",
            f"--endpoints=https://{foreign.hosts['m2'].address}:2379",
            "--cacert=/etc/etcd-pki/ca.crt",
        ]

        def status(*credentials: str) -> int:
            return foreign.hosts["m1"].exec([*etcdctl, *credentials, "get", "x"], check=False).status

        assert status("--cert=/etc/etcd-pki/member.crt", "--key=/etc/etcd-pki/member.key") == 0
        assert status("--cert=/root/crt", "--key=/root/key") != 0

    def test_adopt_finds_the_members_that_the_first_api_server_does_not_use(self, foreign: Foreign) -> None:
        cluster, unit = moving(foreign), "/etc/systemd/system/kube-apiserver.service"
        own = f"https://{foreign.hosts['m1'].address}:2379"

        def restart_after(change: str) -> None:
            foreign.shell("m1", f"{change}; systemctl daemon-reload; systemctl restart kube-apiserver")
            first = cluster.kube.at(cluster.server("m1")).within(2)
            wait_until(lambda: not first.why_not_ready(), "the API server of m1 is ready", timeout=120)

        restart_after(f"sed -i.old -E 's|--etcd-servers=[^ ]+|--etcd-servers={own}|' {unit}")
        try:
            assert cluster.does("status", code=4)["masters"][0]["etcd_servers"] == [own]
            assert cluster.does("adopt", "--refresh")["differences"] == []
        finally:
            restart_after(f"mv {unit}.old {unit}")

    def test_the_cluster_works_without_the_first_master(self, foreign: Foreign) -> None:
        cluster = moving(foreign)
        foreign.move_registry("n1")
        foreign.does("adopt", "--refresh", "--reference=n1")
        start_webhook(cluster)
        foreign.hosts["m1"].kill()
        cluster.must_renew_leases(*WORKERS)
        for number in range(4):
            pod = ("run", f"pod{number}", f"--image={images.BUSYBOX_TAG}", "--labels=mutate=yes", "--restart=Never")
            assert "mutated" in cluster.kubectl(*pod, "-o=jsonpath={.metadata.annotations}", "--", "echo", "hello")
        cluster.kubectl("wait", "--for=jsonpath={.status.phase}=Succeeded", "--timeout=120s", "pod/pod0")
        for name in MASTERS[1:]:
            assert cluster.kubectl(f"--server=https://{cluster.server(name)}", "logs", "pod0") == "hello\n"
        assert cluster.does("add-node", f"n3={foreign.hosts['n3'].address}", "--yes")["added"] == ["n3"]


def start_webhook(cluster: MovingCluster) -> None:
    """Start a webhook in a pod on n2, which fails closed for pods with the label mutate."""
    now = datetime.now(UTC)
    ca = new_ca("webhook", now)
    pair = issue(ca, CertificateSubject("webhook", dns=("webhook.default.svc",)), [SERVER], now)
    texts = {"server.py": Path(site.__file__).with_name("api").joinpath("server.py").read_text()}
    texts["server.pem"] = b"".join(pair).decode()
    command = ["/usr/bin/python3", "-I", "/site/server.py", "/site", "443"]
    pod = applications.pod({"command": command}, applications.HOST_PROGRAMS, read_only=True)
    pod["nodeName"] = "n2"
    pod["volumes"].append({"name": "site", "secret": {"secretName": "webhook"}})
    pod["containers"][0]["volumeMounts"].append({"name": "site", "mountPath": "/site"})
    metadata = {"name": "webhook", "namespace": "default", "labels": {"app": "webhook"}}
    cluster.kube.apply(
        [
            {"apiVersion": "v1", "kind": "Secret", "metadata": metadata, "stringData": texts},
            {"apiVersion": "v1", "kind": "Pod", "metadata": metadata, "spec": pod},
        ]
    )
    cluster.kubectl("wait", "--for=condition=Ready", "--timeout=180s", "pod/webhook")
    cluster.kubectl("expose", "pod/webhook", "--port=443")
    service = {"namespace": "default", "name": "webhook", "path": "/mutate"}
    hook = {
        "name": "webhook.site.test",
        "clientConfig": {"service": service, "caBundle": base64.b64encode(ca.certificate).decode()},
        "rules": [{"apiGroups": [""], "apiVersions": ["v1"], "operations": ["CREATE"], "resources": ["pods"]}],
        "objectSelector": {"matchLabels": {"mutate": "yes"}},
        "sideEffects": "None",
        "admissionReviewVersions": ["v1"],
    }
    kind = {"apiVersion": "admissionregistration.k8s.io/v1", "kind": "MutatingWebhookConfiguration"}
    cluster.kubectl("apply", "-f", "-", stdin=json.dumps({**kind, "metadata": {"name": "site"}, "webhooks": [hook]}))
