"""What goes wrong while a master is added leaves the cluster as it was, fails no write, and a second try succeeds.

Those that begin with three masters come first, since growing leaves them, then those with one and with two: a master
more takes minutes. Each begins by asking for what it needs.
"""

from __future__ import annotations

import json
import re
import secrets
import shutil
from contextlib import contextmanager
from datetime import UTC, datetime
from typing import TYPE_CHECKING, Any

import pytest

from scaler.clients.local.process import run
from scaler.lab.tools import wait_until
from scaler.pki.certificates import SERVER, CertificateSubject, Pair, issue
from tests.lab.conftest import FRONTED, Cluster
from tests.lab.masters import (
    ETCDCTL,
    Masters,
    equal,
    etcdctl,
    holds_vip,
    members,
    must_have_written,
    read_until,
    settled,
    voters,
)
from tests.lab.writing import SELDOM, writing

if TYPE_CHECKING:
    from collections.abc import Callable, Iterator

    from scaler.lab.machine import LabMachine

pytestmark = [pytest.mark.lab, pytest.mark.alone]

MIB = 1 << 20


@pytest.fixture
def masters(fronted: Cluster) -> Masters:
    return Masters(fronted)


@pytest.fixture(autouse=True)
def _mended(masters: Masters) -> Iterator[None]:
    variables = masters.cluster.variables.read_bytes()
    yield
    masters.cluster.variables.write_bytes(variables)
    for host in masters.cluster.hosts.values():
        host.power_on()


def drop_in(host: LabMachine, unit: str, text: str) -> Callable[[], None]:
    """Give ``unit`` of ``host`` a drop-in; return what takes it away."""
    place = f"/etc/systemd/system/{unit}.d"
    host.exec(["mkdir", "-p", place])
    host.exec(["tee", f"{place}/broken.conf"], stdin=f"[Service]\n{text}\n")
    host.exec(["systemctl", "daemon-reload"])

    def mend() -> None:
        host.exec(["rm", "-r", place])
        host.exec(["systemctl", "daemon-reload"])

    return mend


def set_variable(cluster: Cluster, line: str) -> None:
    name = line.partition(":")[0]
    kept_lines = [old for old in cluster.variables.read_text().splitlines() if not old.startswith(f"{name}:")]
    cluster.variables.write_text("\n".join([*kept_lines, line, ""]))


def refused(
    masters: Masters, host: str, mend: Callable[[], None], *, code: int, says: str, more: tuple[str, ...] = ()
) -> None:
    """Try with the fault there, hold that nothing is changed, mend it; the same command goes through again."""
    cluster = masters.cluster
    with writing(cluster.where, f"fault-{secrets.token_hex(3)}", pace=SELDOM) as written, masters.unchanged():
        got, envelope = cluster.change("add-master", host, *more)
        assert got == code, envelope
        assert says in envelope["error"]["message"], envelope["error"]
    must_have_written(written)
    mend()
    goes_through(cluster, "add-master", host, *more)


def goes_through(cluster: Cluster, *argv: str) -> None:
    """Hold that nothing refuses the command any more, as it did not before the fault."""
    done = cluster.scaler(*argv, "--plan", "--cluster", FRONTED)
    assert done.status == 0, done.err


def _none(_: object) -> None:
    return None


def _serves(balancer: LabMachine) -> bool:
    return balancer.exec(["systemctl", "is-active", "--quiet", "haproxy"], check=False).status == 0


@contextmanager
def slow(host: LabMachine, rate: str) -> Iterator[None]:
    """Let no more than ``rate`` come to ``host`` over its cable."""
    link = host.lab.link(host.spec)
    run(["tc", "qdisc", "add", "dev", link, "root", "tbf", "rate", rate, "burst", "64kb", "latency", "200ms"])
    try:
        yield
    finally:
        run(["tc", "qdisc", "del", "dev", link, "root"])


@contextmanager
def much(cluster: Cluster) -> Iterator[None]:
    """Let etcd have sixteen MiB more, each a new entry of its log."""
    for number in range(16):
        cluster.hosts["m1"].exec([*ETCDCTL, "put", f"junk/{number}"], stdin=secrets.token_hex(MIB // 2))
    try:
        yield
    finally:
        etcdctl(cluster, "del", "--prefix", "junk/")


@contextmanager
def stopped(cluster: Cluster, name: str) -> Iterator[None]:
    """Stop a voting member, and wait until the cluster is stable."""
    cluster.hosts[name].exec(["systemctl", "stop", "etcd.service"])
    try:
        settled(cluster)
        yield
    finally:
        cluster.hosts[name].exec(["systemctl", "start", "etcd.service"])


# With three masters.


def test_with_a_voting_member_down_an_addition_is_refused_with_the_quorum(masters: Masters) -> None:
    masters.at(3)
    cluster = masters.cluster
    prefix = f"down-{secrets.token_hex(3)}"
    with stopped(cluster, "m3"), writing(cluster.where, prefix, pace=SELDOM) as written, masters.unchanged():
        code, envelope = cluster.change("add-master", "m4", "--allow-even")
    must_have_written(written)
    assert code == 5, envelope
    assert "2 of 3 voting members are healthy, quorum is 2 (m3 is not)" in envelope["error"]["message"]


def test_only_the_voting_member_that_is_down_may_be_removed(masters: Masters) -> None:
    masters.at(3)
    cluster = masters.cluster
    leaves = ("--cluster", FRONTED, "--allow-even", "--plan", "--output", "json")
    with stopped(cluster, "m3"):
        healthy, down = (cluster.scaler("remove-master", name, *leaves) for name in ("m2", "m3"))
    assert (healthy.status, down.status) == (5, 0), (healthy, down)
    assert "1 of 2 voting members are healthy, quorum is 2: no quorum" in json.loads(healthy.out)["error"]["message"]


def test_an_etcd_that_has_no_leader_for_half_a_minute_is_refused(masters: Masters) -> None:
    masters.at(3)
    cluster = masters.cluster
    silent = [cluster.hosts[name] for name in ("m2", "m3")]
    for host in silent:
        host.exec(["systemctl", "kill", "--signal=STOP", "etcd.service"])
    try:
        code, envelope = cluster.change("add-master", "m4", "--allow-even")
    finally:
        for host in silent:
            host.exec(["systemctl", "kill", "--signal=CONT", "etcd.service"])
    settled(cluster)
    assert code == 5, json.dumps(envelope)
    assert "cannot add a member" in envelope["error"]["message"], json.dumps(envelope)
    assert not (envelope.get("data") or {}).get("run"), envelope
    assert voters(cluster) == {"m1", "m2", "m3"}
    goes_through(cluster, "add-master", "m4", "--allow-even")


def test_a_leader_that_dies_during_the_sync_does_not_stop_it(masters: Masters) -> None:
    masters.at(3)
    cluster = masters.cluster
    new = cluster.hosts["m4"]
    with writing(cluster.where, f"leader-{secrets.token_hex(3)}", pace=SELDOM) as written:
        argv = ("add-master", "m4", "--allow-even", "--cluster", FRONTED, "--yes", "--output", "jsonl")
        process = cluster.start(*argv)
        read_until(process, "step-intent", "learner_caught_up")
        new.exec(["systemctl", "kill", "--signal=STOP", "etcd.service"])
        leader = etcdctl(cluster, "endpoint", "status")[0]["Status"]["leader"]
        name = next(name for name, member in members(cluster).items() if member["ID"] == leader)
        cluster.hosts[name].exec(["systemctl", "kill", "--signal=KILL", "etcd.service"])
        wait_until(lambda: _leader(cluster, name) not in {0, leader}, "another leads", timeout=30)
        new.exec(["systemctl", "kill", "--signal=CONT", "etcd.service"])
        ended = [json.loads(line) for line in process.stdout or ()]
        assert process.wait(timeout=300) == 0, ended[-1]
    assert voters(cluster) == {"m1", "m2", "m3", "m4"}
    # The writes that were under way through the dead leader may fail: that is the fault's own doing.
    assert not written.figures["lost"], written.figures
    assert len(written.figures["failures"]) <= 2, written.figures


def test_a_master_that_dies_between_its_promotion_and_its_api_server_is_finished_by_the_same_command(
    masters: Masters,
) -> None:
    masters.at(3)
    cluster = masters.cluster
    before = {name: cluster.tree(name) for name in ("lb1", "lb2")}
    with writing(cluster.where, f"dies-{secrets.token_hex(3)}", pace=SELDOM) as written:
        argv = ("add-master", "m4", "--allow-even", "--cluster", FRONTED, "--yes", "--output", "jsonl")
        process = cluster.start(*argv)
        read_until(process, "step-intent", "control_plane_started")
        cluster.hosts["m4"].kill()
        ended = [json.loads(line) for line in process.stdout or ()][-1]
        assert process.wait(timeout=300) == 9, ended
        assert "which is never removed automatically" in ended["data"]["left"]["m4"], ended
        assert voters(cluster) == {"m1", "m2", "m3", "m4"}
        assert {name: cluster.tree(name) for name in ("lb1", "lb2")} == before
        cluster.hosts["m4"].power_on()
        code, envelope = cluster.change("add-master", "m4", "--allow-even")
        assert (code, equal(envelope)) == (0, True), envelope
    must_have_written(written)


# With one.


def test_an_even_number_of_members_needs_allow_even(masters: Masters) -> None:
    masters.at(1)
    with masters.unchanged():
        code, envelope = masters.cluster.change("add-master", "m2")
    assert code == 5
    assert "2 voting members tolerate no more failures than 1" in envelope["error"]["message"]


def test_a_second_voting_member_that_fails_before_its_api_server_starts_is_finished_by_the_same_command(
    masters: Masters,
) -> None:
    masters.at(1)
    cluster = masters.cluster
    process = cluster.start("add-master", "m2", "--allow-even", "--cluster", FRONTED, "--yes", "--output", "jsonl")
    read_until(process, "step-intent", "control_plane_started")
    cluster.hosts["m2"].kill()
    ended = [json.loads(line) for line in process.stdout or ()][-1]
    assert process.wait(timeout=600) == 9, ended
    # Two voting members need each other: no write succeeds until it is back, and none can be removed.
    assert "which is never removed automatically" in ended["data"]["left"]["m2"], ended
    cluster.hosts["m2"].power_on()
    settled(cluster)
    code, envelope = cluster.change("add-master", "m2", "--allow-even")
    assert (code, equal(envelope)) == (0, True), envelope
    assert voters(cluster) == {"m1", "m2"}


# What preflight sees: nothing has begun, so what is shown after mending is that the same command goes through again.


def stale_data(cluster: Cluster) -> Callable[[], None]:
    cluster.hosts["m2"].exec(["install", "-D", "/dev/stdin", "/var/lib/etcd/data/member/snap/db"], stdin="data")
    return lambda: _none(cluster.hosts["m2"].exec(["rm", "-r", "/var/lib/etcd/data"]))


def foreign_learner(cluster: Cluster) -> Callable[[], None]:
    nobody = cluster.hosts["m1"].subnet[250]
    listing = etcdctl(cluster, "member", "add", "stranger", "--learner", f"--peer-urls=https://{nobody}:2380")
    return lambda: _none(etcdctl(cluster, "member", "remove", f"{listing['member']['ID']:x}"))


def missing_name(cluster: Cluster) -> Callable[[], None]:
    pki = cluster.where.inventory / "pki"
    ca = Pair((pki / "ca.crt").read_bytes(), (pki / "ca.key").read_bytes())
    only = CertificateSubject("kube-apiserver", dns=("m2",), addresses=(str(cluster.hosts["m2"].address),))
    pair = issue(ca, only, [SERVER], datetime.now(UTC))
    ready = pki / "hosts" / "m2"
    ready.mkdir(parents=True)
    (ready / "apiserver.crt").write_bytes(pair.certificate)
    (ready / "apiserver.key").write_bytes(pair.key)
    (ready / "apiserver.key").chmod(0o600)
    return lambda: shutil.rmtree(pki / "hosts")


def busy_port(cluster: Cluster) -> Callable[[], None]:
    host = cluster.hosts["m2"]
    host.exec(["systemd-run", "--unit=squatter", "socat", "TCP-LISTEN:2380,fork,reuseaddr", "EXEC:true"])
    wait_until(lambda: "2380" in host.exec(["ss", "-tln"]).out, "the port is taken", timeout=10)
    return lambda: _none(host.exec(["systemctl", "stop", "squatter"]))


def another_clusters_host(cluster: Cluster) -> Callable[[], None]:
    cluster.hosts["m2"].exec(["mkdir", "-p", "/etc/kubernetes/pki"])
    cluster.hosts["m2"].exec(["tee", "/etc/kubernetes/pki/ca.crt"], stdin="another\n")
    return lambda: _none(cluster.hosts["m2"].exec(["rm", "-r", "/etc/kubernetes"]))


REFUSED = {
    "stale data": (stale_data, 4, "/var/lib/etcd"),
    "foreign learner": (foreign_learner, 5, "a learner that scaler did not add"),
    "missing name": (missing_name, 3, "does not carry"),
    "busy port": (busy_port, 4, "port 2380 (etcd's members) is taken by socat"),
    "another cluster's host": (another_clusters_host, 4, "belongs to another cluster"),
}


@pytest.mark.parametrize("fault", sorted(REFUSED))
def test_it_is_refused_before_anything_is_touched(masters: Masters, fault: str) -> None:
    masters.at(1)
    cluster = masters.cluster
    act, code, says = REFUSED[fault]
    with writing(cluster.where, f"refused-{secrets.token_hex(3)}", pace=SELDOM) as written:
        mend = act(cluster)
        try:
            with masters.unchanged():
                got, envelope = cluster.change("add-master", "m2", "--allow-even")
        finally:
            mend()
        assert got == code, envelope
        assert says in envelope["error"]["message"], envelope["error"]
        goes_through(cluster, "add-master", "m2", "--allow-even")
    must_have_written(written)


SPEAKER = """
import socket, struct, time
raw = socket.socket(socket.AF_INET, socket.SOCK_RAW, 112)
raw.setsockopt(socket.IPPROTO_IP, socket.IP_MULTICAST_IF, socket.inet_aton("ADDRESS"))
while True:
    raw.sendto(struct.pack("!BBBBHH", 0x31, 117, 100, 0, 100, 0), ("224.0.0.18", 0))
    time.sleep(0.5)
"""


def test_a_router_id_that_somebody_else_speaks_for_is_refused(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    other = cluster.hosts["m4"]
    script = SPEAKER.replace("ADDRESS", str(other.address))
    other.exec(["systemd-run", "--unit=speaker", "python3", "-c", script])
    try:
        with masters.unchanged():
            done = cluster.scaler("init", "--cluster", FRONTED, "--plan", "--output", "json")
    finally:
        other.exec(["systemctl", "stop", "speaker"])
    assert done.status == 4, done.out
    assert f"advertisements for router id 117 from {other.address}" in done.out
    assert cluster.scaler("init", "--cluster", FRONTED, "--plan").status == 0


def test_an_alarm_of_etcd_refuses_the_change(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    try:
        # Its database is larger than this, so the next write raises the alarm.
        with etcd_configured(cluster.hosts["m1"], "ETCD_QUOTA_BACKEND_BYTES=100000"):
            wait_until(lambda: "alarms" in _alarms(cluster), "etcd raises the alarm", timeout=60)
            # m1's controllers end by themselves, since no lease can be renewed.
            with masters.unchanged(but=("m1",)):
                code, envelope = cluster.change("add-master", "m2", "--allow-even")
            status = cluster.scaler("status", "--cluster", FRONTED).out
    finally:
        disarm(cluster)
    assert "m1 has raised the alarm NOSPACE" in status
    assert "no leader" not in status, status
    assert code == 5, envelope
    assert "alarm NOSPACE of m1" in envelope["error"]["message"]
    assert "scaler defrag" in envelope["error"]["hint"]
    again = ("add-master", "m2", "--allow-even", "--plan", "--cluster", FRONTED)
    wait_until(lambda: cluster.scaler(*again).status == 0, "the same command goes through", timeout=60)


def _raise_corrupt(cluster: Cluster) -> None:
    member = str(members(cluster)["m1"]["ID"])
    alarm = {"action": "ACTIVATE", "memberID": member, "alarm": "CORRUPT"}
    with etcd_configured(cluster.hosts["m1"], "ETCD_ENABLE_GRPC_GATEWAY=true"):
        raised = lambda: cluster.hosts["m1"].exec(["python3", "-c", ALARM, json.dumps(alarm)], check=False).status == 0  # noqa: E731
        wait_until(raised, "the alarm is raised", timeout=30)


@contextmanager
def etcd_configured(host: LabMachine, line: str) -> Iterator[None]:
    """Let the host's etcd run with one line more in its configuration."""
    path = "/etc/etcd/etcd.conf"
    before = host.exec(["cat", path]).out
    host.exec(["tee", path], stdin=f"{before}{line}\n")
    host.exec(["systemctl", "restart", "etcd"])
    try:
        yield
    finally:
        host.exec(["tee", path], stdin=before)
        host.exec(["systemctl", "restart", "etcd"])


# What a member does that finds its data corrupt; etcdctl has no verb for it.
ALARM = """
import ssl, sys, urllib.request
context = ssl.create_default_context(cafile="/etc/etcd/pki/ca.crt")
context.load_cert_chain("/etc/etcd/pki/server.crt", "/etc/etcd/pki/server.key")
url = "https://127.0.0.1:2379/v3/maintenance/alarm"
urllib.request.urlopen(urllib.request.Request(url, sys.argv[1].encode()), context=context).read()
"""


def test_data_that_a_member_calls_corrupt_refuses_the_change(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    _raise_corrupt(cluster)
    try:
        # m1's controllers end by themselves, since no lease can be renewed.
        with masters.unchanged(but=("m1",)):
            code, envelope = cluster.change("add-master", "m2", "--allow-even")
    finally:
        disarm(cluster)
    assert code == 5, envelope
    assert "etcd has an alarm: CORRUPT of m1" in envelope["error"]["message"]


def disarm(cluster: Cluster) -> None:
    wait_until(lambda: not etcdctl(cluster, "alarm", "disarm", check=False).get("error"), "disarmed", timeout=30)
    wait_until(lambda: "alarms" not in _alarms(cluster), "no alarm is left", timeout=30)


def _alarms(cluster: Cluster) -> Any:
    return etcdctl(cluster, "alarm", "list", check=False)


def test_a_learner_that_cannot_start_is_removed_again(masters: Masters) -> None:
    masters.at(1)
    mend = drop_in(masters.cluster.hosts["m2"], "etcd.service", "ExecStartPre=/bin/false")
    refused(masters, "m2", mend, code=9, says="etcd.service does not start", more=("--allow-even",))


def test_a_load_balancer_that_refuses_its_configuration_keeps_the_old_one(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    before = cluster.variables.read_bytes()
    set_variable(cluster, "lb_bind: not-an-address:port")
    refused(
        masters,
        "m2",
        lambda: _none(cluster.variables.write_bytes(before)),
        code=9,
        says="is refused by /usr/sbin/haproxy",
        more=("--allow-even",),
    )


def test_a_load_balancer_that_is_lost_during_the_run_is_updated_later(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    (holder,) = (name for name in ("lb1", "lb2") if holds_vip(cluster, name))
    (other,) = {"lb1", "lb2"} - {holder}
    with writing(cluster.where, f"lost-{secrets.token_hex(3)}", pace=SELDOM) as written:
        argv = ("add-master", "m2", "--allow-even", "--cluster", FRONTED, "--yes", "--output", "jsonl")
        process = cluster.start(*argv)
        read_until(process, "step-intent", "balancers_updated")
        cluster.hosts[other].kill()
        ended = [json.loads(line) for line in process.stdout or ()][-1]
        assert process.wait(timeout=300) == 0, ended
        assert other in ended["data"]["later"], ended
        cluster.hosts[other].power_on()
        wait_until(lambda: _serves(cluster.hosts[other]), f"{other} serves again", timeout=30)
        code, envelope = cluster.change("add-master", "m2", "--allow-even")
        assert (code, equal(envelope)) == (0, True), envelope
    must_have_written(written)


def test_a_learner_that_makes_no_progress_is_removed_again(masters: Masters) -> None:
    masters.at(1)
    cluster = masters.cluster
    set_variable(cluster, "etcd_stall_seconds: 6")
    with writing(cluster.where, f"slow-{secrets.token_hex(3)}", pace=SELDOM) as written:
        with masters.unchanged():
            argv = ("add-master", "m2", "--allow-even", "--cluster", FRONTED, "--yes", "--output", "jsonl")
            process = cluster.start(*argv)
            read_until(process, "step-intent", "learner_caught_up")
            cluster.hosts["m2"].exec(["systemctl", "kill", "--signal=STOP", "etcd.service"])
            ended = [json.loads(line) for line in process.stdout or ()]
            assert process.wait(timeout=300) == 9
            (limit,) = re.findall(r"m2: its learner makes no progress for (\d+) s", ended[-1]["error"]["message"])
            # The limit includes a second for each 10 MiB of the database, which earlier tests have filled.
            assert 6 <= int(limit) < 30
        code, envelope = cluster.change("add-master", "m2", "--allow-even")
        assert (code, equal(envelope)) == (0, True), envelope
    must_have_written(written)


def test_an_api_server_that_is_never_ready_leaves_etcd_and_the_load_balancers_alone(masters: Masters) -> None:
    masters.at(1)
    mend = drop_in(
        masters.cluster.hosts["m2"], "kube-apiserver.service", "ExecStartPost=/bin/sh -c 'kill -STOP $MAINPID'"
    )
    refused(masters, "m2", mend, code=9, says="its API server is not ready", more=("--allow-even",))


# With two.


# The preflight checks read the rules for incoming traffic; only the run's test of TLS finds the others.
@pytest.mark.parametrize(
    ("chain", "expected"), [("INPUT", 4), ("OUTPUT", 9)], ids=["to the new host", "from the new host"]
)
def test_a_firewall_that_is_open_one_way_only_is_found_before_etcd_is_touched(
    masters: Masters, chain: str, expected: int
) -> None:
    masters.at(2)
    cluster = masters.cluster
    host = cluster.hosts["m3"]
    rule = [chain, "-p", "tcp", "--dport", "2380", "-j", "DROP"]
    host.exec(["iptables", "-I", *rule])
    with writing(cluster.where, f"wall-{secrets.token_hex(3)}", pace=SELDOM) as written, masters.unchanged():
        code, envelope = cluster.change("add-master", "m3")
    must_have_written(written)
    host.exec(["iptables", "-D", *rule])
    assert code == expected, envelope
    assert "2380" in envelope["error"]["message"], envelope["error"]
    is_refused_before_the_run = code == 4
    assert is_refused_before_the_run or "learner_added" not in envelope["data"]["seconds"], envelope
    goes_through(cluster, "add-master", "m3")


def test_a_slow_learner_is_waited_for_beyond_the_stall_for_as_long_as_it_makes_progress(masters: Masters) -> None:
    masters.at(2)
    cluster = masters.cluster
    stall = 10
    set_variable(cluster, f"etcd_stall_seconds: {stall}")
    with much(cluster), writing(cluster.where, f"tbf-{secrets.token_hex(3)}", pace=SELDOM) as written:
        process = cluster.start("add-master", "m3", "--cluster", FRONTED, "--yes", "--output", "jsonl")
        read_until(process, "step-intent", "learner_added")
        # Sixteen MiB at ten Mbit/s take thirteen seconds at least; etcd sends some of them several times, until it has
        # heard that they arrived.
        with slow(cluster.hosts["m3"], "10mbit"):
            read_until(process, "step-intent", "member_promoted")
        ended = [json.loads(line) for line in process.stdout or ()][-1]
        assert process.wait(timeout=300) == 0, ended
    seconds = ended["data"]["seconds"]
    assert seconds["learner_started"] + seconds["learner_caught_up"] > stall, ended
    assert equal(ended), ended
    must_have_written(written)


def test_a_run_that_is_killed_while_a_learner_catches_up_is_resumed_with_that_learner(masters: Masters) -> None:
    masters.at(2)
    cluster = masters.cluster
    with much(cluster), writing(cluster.where, f"kill-{secrets.token_hex(3)}", pace=SELDOM) as written:
        process = cluster.start("add-master", "m3", "--cluster", FRONTED, "--yes", "--output", "jsonl")
        read_until(process, "step-intent", "learner_added")
        with slow(cluster.hosts["m3"], "15mbit"):
            read_until(process, "step-intent", "learner_caught_up")
            process.kill()
            process.wait()
            etcd = [each for each in cluster.processes("m3").items() if each[0].startswith("etcd ")]
            code, envelope = cluster.change("runs", "resume")
        assert (code, equal(envelope)) == (0, True), envelope
        assert len(etcd) == 1
        assert etcd[0] in cluster.processes("m3").items()
    must_have_written(written)


def _leader(cluster: Cluster, dead: str) -> int:
    on = "m1" if dead != "m1" else "m2"
    listing = etcdctl(cluster, "endpoint", "status", on=on, check=False)
    return int(listing[0]["Status"].get("leader", 0)) if listing else 0
