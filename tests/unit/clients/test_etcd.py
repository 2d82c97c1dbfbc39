from __future__ import annotations

import hashlib
import json
import shutil
from typing import TYPE_CHECKING, Any
lazy from concurrent.futures import Future

import pytest

from scaler.clients import snapshot_space
from scaler.clients.etcd import Etcdctl, EtcdError
from scaler.clients.ssh import LostError, SshResult
from scaler.errors import IntegrityError, PreflightError, UnreachableError
from tests.fakes.clock import FakeClock
from tests.fakes.context import host
from tests.messages import naming
from tests.unit.clients.etcd_responses import HEADER, M1, M2, MEMBERS, status

if TYPE_CHECKING:
    from collections.abc import Callable, Sequence
    from pathlib import Path

    from scaler.model.inventory import Host

LEARNER = {"ID": 77, "name": "", "peerURLs": ["https://10.213.0.6:2380"], "isLearner": True}
REFUSED = (
    '{"level":"warn","ts":"2026-03-01T02:00:00.000Z","caller":"clientv3/retry_interceptor.go:62",'
    '"msg":"retrying of unary invoker failed","error":"rpc error: code = DeadlineExceeded desc = latest balancer '
    'error: connection error: desc = \\"transport: Error while dialing dial tcp 127.0.0.1:2379: connect: connection '
    'refused\\""}\nError: context deadline exceeded\n'
)
NO_LISTENER = (
    '{"level":"warn","caller":"clientv3/retry_interceptor.go:62","msg":"retrying of unary invoker failed","error":"rpc '
    'error: code = DeadlineExceeded desc = latest balancer error: all SubConns are in TransientFailure"}\n'
    "Error: context deadline exceeded\n"
)
HANGS = "Error: context deadline exceeded\n"
UNHEALTHY = '{"level":"warn","msg":"retrying of unary invoker failed"}\nError: etcdserver: unhealthy cluster\n'


class Shells:
    """Hosts with etcdctl, as it prints and ends; ``down`` are endpoints, ``away`` hosts that do not answer SSH."""

    def __init__(self) -> None:
        self.members: list[dict[str, Any]] = [*MEMBERS]
        self.down: set[str] = set()
        self.away: set[str] = set()
        self.silent: set[str] = set()
        self.refuses = ""
        self.refused = REFUSED
        self.promotes_at = ""
        self.alarms: dict[str, Any] = {}
        self.lines: list[tuple[str, str]] = []
        self.files: dict[str, bytes] = {}
        self.saves = b"data"
        self.damaged = False
        self.etcdutl = True
        self.returns: dict[str, int] = {}
        self.loses: set[str] = set()
        self.version = "3.4.23"
        self.database_bytes = 581632
        self.free_bytes = {"m1": 1 << 60, "m2": 1 << 60}

    def run(self, host: Host, argv: Sequence[str], *, stdin: str = "", timeout: float = 60) -> SshResult:
        del stdin
        if self.returns.get(host.name):
            self.returns[host.name] -= 1
            raise UnreachableError(f"{host.name}: SSH does not answer: no answer")
        if host.name in self.away:
            raise UnreachableError(f"{host.name}: SSH does not answer: no answer")
        match list(argv):
            case ["mktemp", "-d", template]:
                return SshResult(0, template.replace("XXXXXX", "abcdef") + "\n", "")
            case ["sh", "-c", snapshot_space.FREE_SPACE, _]:
                return SshResult(0, f"{self.free_bytes[host.name] // 4096} 4096\n", "")
            case ["rm", "-rf", path]:
                self.files = {name: data for name, data in self.files.items() if not name.startswith(path)}
                return SshResult(0, "", "")
            case ["sh", "-c", _, "sh", tool, "snapshot", "status", path, "-w", "json"]:
                return self._snapshot_status(tool, path)
            case ["sh", "-c", _, "sh", "/opt/bin/etcdctl", *rest]:
                return self._timed_out(rest, timeout) or self._etcdctl(host, rest)
        raise AssertionError(f"no such program: {argv}")

    def fetch(self, host: Host, path: str, target: Path, _meter: object = None, *, sha256: str = "") -> None:
        raise AssertionError(f"{host.name}: {path} is copied to {target} without etcd's digest {sha256}")

    def fetch_snapshot(self, host: Host, path: str, target: Path, _meter: object, saving: Future[str]) -> str:
        saving.result()
        del host
        if self.damaged:
            raise IntegrityError(f"{path} did not arrive whole")
        target.write_bytes(self.files[path])
        return hashlib.sha256(self.files[path]).hexdigest()

    def _timed_out(self, words: list[str], timeout: float) -> SshResult | None:
        """Handle the whole database with 12 MiB a second, on one endpoint after the other."""
        if not {"hashkv", "defrag", "compact", "save"} & set(words):
            return None
        options = dict(word.split("=") for word in words if "=" in word)
        seconds = self.database_bytes / (12 << 20)
        if seconds > float(options.get("--command-timeout", "inf").removesuffix("s")):
            return SshResult(1, "", HANGS)
        if seconds * len(options["--endpoints"].split(",")) > timeout:
            raise LostError("etcdctl started, but timed out")
        return None

    def _etcdctl(self, host: Host, words: list[str]) -> SshResult:
        assert words[-2:] == ["-w", "json"]
        for option in ("--cacert=/etc/etcd/pki/ca.crt", "--cert=/etc/etcd/pki/server.crt"):
            assert option in words
        endpoints = next(w for w in words if w.startswith("--endpoints=")).partition("=")[2].split(",")
        verb = [w for w in words if not w.startswith("--")][:-2]
        self.lines.append((host.name, " ".join(verb)))
        local = host.name in self.silent and endpoints == ["https://127.0.0.1:2379"]
        if local or (verb[0] != "endpoint" and self.down >= set(endpoints)):
            return SshResult(1, "", self.refused)
        result: SshResult = getattr(self, f"_{verb[0]}")(verb[1:], endpoints)
        if host.name in self.loses:
            self.loses.discard(host.name)
            raise LostError(f"{host.name}: lost while running env")
        return result

    def _member(self, verb: list[str], endpoints: list[str]) -> SshResult:
        if self.promotes_at and verb[0] == "promote" and endpoints != [self.promotes_at]:
            # As a follower does where authentication is on (3.5 before 28, 3.6 before 6).
            return SshResult(1, "", "Error: etcdserver: user name is empty\n")
        if self.refuses and verb[0] != "list":
            return SshResult(1, "", self.refuses)
        output: dict[str, Any] = {"header": HEADER}
        if verb[0] == "add":
            self.members.append(LEARNER)
            output["member"] = LEARNER
        elif verb[0] == "promote":
            (found,) = (m for m in self.members if f"{m['ID']:x}" == verb[1])
            self.members[self.members.index(found)] = {k: v for k, v in found.items() if k != "isLearner"}
        elif verb[0] == "remove":
            (found,) = (m for m in self.members if f"{m['ID']:x}" == verb[1])
            self.members.remove(found)
        return SshResult(0, json.dumps({**output, "members": self.members}) + "\n", "")

    def _endpoint(self, verb: list[str], endpoints: list[str]) -> SshResult:
        ids = {m["clientURLs"][0]: m["ID"] for m in self.members if m.get("clientURLs")}
        ids["https://127.0.0.1:2379"] = M1
        up = [e for e in endpoints if e not in self.down]
        output: list[dict[str, Any]]
        if verb[0] == "health":
            well = {"health": True, "took": "3.7ms"}
            if self.alarms and not self.version.startswith("3.4"):
                names = "".join(f"{('NOSPACE', 'CORRUPT')[a['alarm'] - 1]} " for a in self.alarms["alarms"])
                well |= {"health": False, "error": f"Active Alarm(s): {names}"}
            ill = {"health": False, "took": "5s", "error": "context deadline exceeded"}
            output = [{"endpoint": e, **(well if e in up else ill)} for e in endpoints]
        elif verb[0] == "hashkv":
            output = [
                {"Endpoint": e, "HashKV": {"header": {**HEADER, "member_id": ids[e]}, "hash": 7, "compact_revision": 3}}
                for e in up
            ]
        else:
            output = [status(ids[e], e) for e in up]
            for endpoint in output:
                endpoint["Status"]["dbSize"] = self.database_bytes
        lost = len(up) < len(endpoints)
        return SshResult(int(lost), json.dumps(output) if output else "null", REFUSED if lost else "")

    def _alarm(self, verb: list[str], endpoints: list[str]) -> SshResult:
        del verb, endpoints
        return SshResult(0, json.dumps(self.alarms), "")

    def _compact(self, verb: list[str], endpoints: list[str]) -> SshResult:
        del verb, endpoints
        return SshResult(int(bool(self.refuses)), "", self.refuses)

    _defrag = _compact

    def _snapshot(self, verb: list[str], endpoints: list[str]) -> SshResult:
        assert endpoints == ["https://127.0.0.1:2379"]
        self.files[verb[1]] = self.saves
        return SshResult(0, "", '{"level":"info","msg":"saved"}\n')

    def _snapshot_status(self, tool: str, path: str) -> SshResult:
        new = tuple(map(int, self.version.split(".")[:2])) >= (3, 6)
        if tool.endswith("etcdutl") and (not self.etcdutl or self.version.startswith("3.4.")):
            return SshResult(127, "", f"env: '{tool}': No such file or directory\n")
        if (tool.endswith("etcdctl") and new) or path not in self.files:
            return SshResult(1, "", 'Error: unknown command "status" for "etcdctl snapshot"\n')
        if not self.files[path]:
            return SshResult(1, "", "Error: snapshot file integrity check failed\n")
        number = int(hashlib.sha256(self.files[path]).hexdigest()[:8], 16)
        return SshResult(0, json.dumps({"hash": number, "revision": 419, "totalKey": 9, "totalSize": 581632}), "")


@pytest.fixture
def shells() -> Shells:
    return Shells()


@pytest.fixture
def etcd(shells: Shells) -> Etcdctl:
    return Etcdctl(shells, (host("m1", 4), host("m2", 5)), "/opt/bin", "3.4.23")


def test_a_compaction_can_be_repeated(etcd: Etcdctl, shells: Shells) -> None:
    shells.refuses = "Error: etcdserver: mvcc: required revision has been compacted\n"
    etcd.compact(7)
    shells.refuses = "Error: context deadline exceeded\n"
    with pytest.raises(EtcdError, match="600 s"):
        etcd.compact(7)


def test_members_have_their_exact_ids(etcd: Etcdctl) -> None:
    members = etcd.members()
    assert [m.id for m in members] == [M1, M2]
    assert members[1].hex == f"{M2:x}"
    assert members[0].peer_urls == ("https://10.213.0.4:2380",)


def test_inspect_returns_members_status_health_and_no_alarm(etcd: Etcdctl) -> None:
    seen = etcd.inspect()
    assert seen.healthy == {M1, M2}
    assert seen.status[M1].raft_index == 432
    assert seen.leader
    assert seen.leader.name == "m1"
    assert seen.alarms == ()


def test_a_member_that_is_down_is_unhealthy_and_the_others_have_their_status(etcd: Etcdctl, shells: Shells) -> None:
    shells.down.add("https://10.213.0.5:2379")
    seen = etcd.inspect()
    assert seen.healthy == {M1}
    assert set(seen.status) == {M1}
    assert seen.why == {M2: "context deadline exceeded"}


@pytest.mark.parametrize(("number", "name"), [(1, "NOSPACE"), (2, "CORRUPT")])
@pytest.mark.parametrize("version", ["3.4.23", "3.5.36"])
def test_an_alarm_has_its_name(etcd: Etcdctl, shells: Shells, number: int, name: str, version: str) -> None:
    shells.version = version
    shells.alarms = {"header": HEADER, "alarms": [{"memberID": M2, "alarm": number}]}
    seen = etcd.inspect()
    assert seen.healthy == {M1, M2}, "an alarm is no loss of quorum"
    assert seen.why == {}
    (alarm,) = seen.alarms
    assert (alarm.member, alarm.called) == (M2, name)


def test_a_learner_that_has_not_started_has_no_status(etcd: Etcdctl, shells: Shells) -> None:
    shells.members.append(LEARNER)
    seen = etcd.inspect()
    assert [m.called for m in seen.learners] == ["the member at https://10.213.0.6:2380"]
    assert etcd.status(seen.learners) == {}


def test_members_are_added_promoted_and_removed_by_their_hexadecimal_ids(etcd: Etcdctl, shells: Shells) -> None:
    added = etcd.add_learner("https://10.213.0.6:2380")
    assert added.member
    assert added.member.learner
    etcd.promote(added.member, added.members[0])
    assert not etcd.members()[2].learner
    etcd.remove(etcd.members()[1])
    assert [m["ID"] for m in shells.members] == [M1, 77]
    assert ("m1", "member promote 4d") in shells.lines


def test_a_promotion_is_sent_to_the_leader_since_followers_refuse_it_with_authentication(
    etcd: Etcdctl, shells: Shells
) -> None:
    added = etcd.add_learner("https://10.213.0.6:2380")
    assert added.member
    shells.promotes_at = "https://10.213.0.5:2379"
    follower, leader = added.members[:2]
    with pytest.raises(EtcdError, match="user name is empty"):
        etcd.promote(added.member, follower)
    etcd.promote(added.member, leader)
    assert not etcd.members()[2].learner


@pytest.mark.parametrize("words", ["etcdserver: permission denied", "etcdserver: user name is empty"])
def test_denied_access_is_reported_with_the_required_role(etcd: Etcdctl, shells: Shells, words: str) -> None:
    shells.refuses = f"Error: {words}\n"
    with pytest.raises(EtcdError) as caught:
        etcd.add_learner("https://10.213.0.6:2380")
    assert caught.value.message == f"etcdctl member add on m1: {words}"
    assert caught.value.hint == naming("authentication", "role root", "/etc/etcd/pki/server.crt")


def test_a_refusal_has_etcds_message_without_its_log(etcd: Etcdctl, shells: Shells) -> None:
    shells.refuses = UNHEALTHY
    with pytest.raises(EtcdError) as caught:
        etcd.add_learner("https://10.213.0.6:2380")
    assert caught.value.message == "etcdctl member add on m1: etcdserver: unhealthy cluster"


def test_a_refused_request_is_not_sent_to_another_host(etcd: Etcdctl, shells: Shells) -> None:
    shells.refuses = UNHEALTHY
    with pytest.raises(EtcdError):
        etcd.add_learner("https://10.213.0.6:2380")
    assert [name for name, line in shells.lines if line.startswith("member add")] == ["m1"]


@pytest.mark.parametrize("harm", ["away", "silent"])
def test_an_unreachable_host_is_skipped(etcd: Etcdctl, shells: Shells, harm: str) -> None:
    getattr(shells, harm).add("m1")
    assert len(etcd.members()) == 2
    assert shells.lines[-1][0] == "m2"


@pytest.mark.parametrize("harm", ["away", "silent"])
def test_the_last_reason_is_reported_if_all_hosts_are_unreachable(etcd: Etcdctl, shells: Shells, harm: str) -> None:
    getattr(shells, harm).update({"m1", "m2"})
    with pytest.raises(UnreachableError, match="m2: "):
        etcd.members()


def change(etcd: Etcdctl, verb: str) -> None:
    members = etcd.members()
    if verb == "add":
        etcd.add_learner("https://10.213.0.7:2380")
    elif verb == "promote":
        etcd.promote(members[-1], members[0])
    else:
        etcd.remove(members[-1])


@pytest.mark.parametrize("verb", ["add", "promote", "remove"])
def test_a_change_whose_response_is_lost_is_not_repeated(shells: Shells, verb: str) -> None:
    clock = FakeClock()
    etcd = Etcdctl(shells, [host("m1", 4), host("m2", 5)], "/opt/bin", "3.4.23", clock=clock, retry_seconds=60)
    shells.members.append(LEARNER)
    etcd.members()
    lines = shells.lines
    shells.run = losing(shells, f"member {verb}")  # type: ignore[method-assign]
    with pytest.raises(LostError):
        change(etcd, verb)
    assert [line for _, line in lines if line.startswith(f"member {verb}")] == [lines[-1][1]]
    assert clock.monotonic() == 0


def losing(shells: Shells, verb: str) -> Callable[..., SshResult]:
    """Return ``shells.run``, which loses the answer of ``verb`` after it was done."""
    run = shells.run

    def loses(host: Host, argv: Sequence[str], **more: Any) -> SshResult:
        if verb in " ".join(argv):
            shells.loses.add(host.name)
        return run(host, argv, **more)

    return loses


def test_a_read_whose_response_is_lost_is_repeated_on_another_host(etcd: Etcdctl, shells: Shells) -> None:
    shells.loses.add("m1")
    assert len(etcd.members()) == 2
    assert shells.lines[-1][0] == "m2"


def test_where_all_hosts_are_lost_at_once_they_are_waited_for(shells: Shells) -> None:
    clock = FakeClock()
    etcd = Etcdctl(shells, [host("m1", 4), host("m2", 5)], "/opt/bin", "3.4.23", clock=clock, retry_seconds=60)
    etcd.members()
    shells.returns = {"m1": 20, "m2": 30}
    etcd.add_learner("https://10.213.0.6:2380")
    assert clock.monotonic() == 20
    assert len([line for _, line in shells.lines if line.startswith("member add")]) == 1


@pytest.mark.parametrize("logs", [REFUSED, NO_LISTENER, HANGS, "Error: etcdserver: server stopped"])
def test_a_member_that_is_stopped_removed_or_cut_off_is_skipped(etcd: Etcdctl, shells: Shells, logs: str) -> None:
    shells.silent.add("m1")
    shells.refused = logs
    assert len(etcd.members()) == 2


@pytest.mark.parametrize(
    ("prefix", "cause"),
    [
        ("transport: authentication handshake failed", "x509: certificate has expired or is not yet valid"),
        ("transport: authentication handshake failed", "tls: failed to verify certificate: x509: unknown authority"),
        ("error reading server preface: remote error", "tls: unknown certificate authority"),
    ],
)
def test_a_failure_of_tls_is_not_reported_as_a_timeout(etcd: Etcdctl, shells: Shells, prefix: str, cause: str) -> None:
    entry = {"level": "warn", "error": f'latest balancer error: connection error: desc = "{prefix}: {cause}"'}
    shells.silent, shells.refused = {"m1", "m2"}, f"{json.dumps(entry)}\n{HANGS}"
    with pytest.raises(EtcdError) as raised:
        etcd.members()
    assert raised.value.message.endswith(f"on m1: {cause}")


def test_a_change_that_timed_out_is_not_sent_to_another_member(etcd: Etcdctl, shells: Shells) -> None:
    shells.silent, shells.refused = {"m1"}, HANGS
    with pytest.raises(EtcdError):
        etcd.add_learner("https://10.213.0.6:2380")
    assert [name for name, _ in shells.lines] == ["m1"]


def test_the_error_of_a_member_is_reported_before_that_of_a_host_that_is_down(etcd: Etcdctl, shells: Shells) -> None:
    shells.silent, shells.refused, shells.away = {"m1"}, HANGS, {"m2"}
    with pytest.raises(EtcdError, match="m1"):
        etcd.members()


@pytest.mark.parametrize("harm", ["away", "silent"])
def test_hosts_that_never_answered_and_members_that_do_not_run_are_not_waited_for(shells: Shells, harm: str) -> None:
    clock = FakeClock()
    etcd = Etcdctl(shells, [host("m1", 4)], "/opt/bin", "3.4.23", clock=clock, retry_seconds=60)
    if harm == "silent":
        etcd.members()
    getattr(shells, harm).add("m1")
    with pytest.raises(UnreachableError):
        etcd.members()
    assert clock.monotonic() == 0


def test_hosts_that_stay_away_are_given_up_once(shells: Shells) -> None:
    clock = FakeClock()
    etcd = Etcdctl(shells, [host("m1", 4)], "/opt/bin", "3.4.23", clock=clock, retry_seconds=60)
    etcd.members()
    shells.away.add("m1")
    for _ in range(2):
        with pytest.raises(UnreachableError):
            etcd.members()
    assert 60 <= clock.monotonic() < 62


def test_output_that_is_not_etcds_json_is_an_error(etcd: Etcdctl, monkeypatch: pytest.MonkeyPatch) -> None:
    monkeypatch.setattr(Shells, "_member", lambda *_: SshResult(0, "Welcome!", ""))
    with pytest.raises(EtcdError, match="cannot parse the output of etcdctl"):
        etcd.members()


def test_the_digest_of_each_members_data_is_returned(etcd: Etcdctl) -> None:
    hashes = etcd.hashes(etcd.members(), 419)
    assert {(each.hash, each.compact_revision) for each in hashes.values()} == {(7, 3)}
    assert set(hashes) == {M1, M2}


def test_the_members_get_the_time_to_hash_a_large_database(etcd: Etcdctl, shells: Shells) -> None:
    shells.database_bytes = 8 << 30
    assert set(etcd.hashes(etcd.members(), 419)) == {M1, M2}


def test_a_large_database_is_compacted_defragmented_and_saved(
    etcd: Etcdctl, shells: Shells, tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    shells.database_bytes = 8 << 30
    usage = shutil.disk_usage(tmp_path)._replace(free=9 << 30)
    monkeypatch.setattr(shutil, "disk_usage", lambda _: usage)
    messages: list[str] = []
    etcd.compact(419)
    etcd.defragment(etcd.members()[0])
    assert etcd.snapshot(tmp_path / "etcd.db", messages.append).revision == 419
    assert naming("m1", "8590 MB") in messages


def test_a_snapshot_is_taken_only_on_a_member_with_room(etcd: Etcdctl, shells: Shells, tmp_path: Path) -> None:
    shells.database_bytes = 50 << 20
    shells.free_bytes = {"m1": 60 << 20, "m2": 10 << 20}
    with pytest.raises(PreflightError) as refused:
        etcd.snapshot(tmp_path / "etcd.db")
    assert refused.value.message.splitlines() == [naming("m1", "60 MiB", "178 MiB"), naming("m2", "10 MiB")]
    shells.free_bytes["m2"] = 178 << 20
    etcd.snapshot(tmp_path / "etcd.db")
    assert [name for name, line in shells.lines if line.startswith("snapshot")] == ["m2"]


def test_no_snapshot_is_taken_without_room_on_this_machine(etcd: Etcdctl, shells: Shells, tmp_path: Path) -> None:
    shells.database_bytes = shutil.disk_usage(tmp_path).total
    with pytest.raises(PreflightError) as refused:
        etcd.snapshot(tmp_path / "etcd.db")
    assert refused.value.message == naming(str(tmp_path), "this machine")
    assert not any(line.startswith("snapshot") for _, line in shells.lines)


def test_a_snapshot_is_copied_here_and_deleted_on_the_host(etcd: Etcdctl, shells: Shells, tmp_path: Path) -> None:
    saved = etcd.snapshot(tmp_path / "etcd.db")
    assert (saved.revision, saved.sha256) == (419, hashlib.sha256(b"data").hexdigest())
    assert (tmp_path / "etcd.db").read_bytes() == b"data"
    assert shells.files == {}


def test_a_snapshot_that_did_not_arrive_whole_leaves_nothing_there(
    etcd: Etcdctl, shells: Shells, tmp_path: Path
) -> None:
    shells.damaged = True
    with pytest.raises(IntegrityError):
        etcd.snapshot(tmp_path / "etcd.db")
    assert shells.files == {}


def test_a_snapshot_is_taken_on_the_first_host_that_answers(etcd: Etcdctl, shells: Shells, tmp_path: Path) -> None:
    shells.silent.add("m1")
    etcd.snapshot(tmp_path / "etcd.db")
    assert [name for name, line in shells.lines if line.startswith("snapshot")] == ["m2"]


@pytest.mark.parametrize("version", ["3.4.23", "3.5.9", "3.6.0", "3.10.1"])
def test_a_snapshot_is_verified_by_the_tool_that_its_version_has(version: str, tmp_path: Path) -> None:
    shells = Shells()
    shells.version = version
    Etcdctl(shells, (host("m1", 4),), "/opt/bin", version).snapshot(tmp_path / "etcd.db")


def test_a_snapshot_is_verified_on_a_member_that_is_newer_than_the_inventory(shells: Shells, tmp_path: Path) -> None:
    shells.version = "3.6.0"
    assert Etcdctl(shells, (host("m1", 4),), "/opt/bin", "3.5.30").snapshot(tmp_path / "etcd.db").total_key == 9


def test_without_etcdutl_a_snapshot_has_the_members_revision(shells: Shells, tmp_path: Path) -> None:
    shells.version, shells.etcdutl = "3.6.0", False
    saved = Etcdctl(shells, (host("m1", 4),), "/opt/bin", "3.6.0").snapshot(tmp_path / "etcd.db")
    assert (saved.revision, saved.total_key, saved.sha256) == (419, None, hashlib.sha256(b"data").hexdigest())


def test_a_snapshot_that_etcds_tool_refuses_is_an_error(etcd: Etcdctl, shells: Shells, tmp_path: Path) -> None:
    shells.saves = b""
    with pytest.raises(EtcdError, match=r"m1: the snapshot is damaged: .*integrity"):
        etcd.snapshot(tmp_path / "etcd.db")
    assert shells.files == {}


def test_an_inventory_without_members_is_an_error() -> None:
    with pytest.raises(EtcdError, match="the inventory has no etcd member"):
        Etcdctl(Shells(), (), "/opt/bin", "3.4.23").members()
