"""Facts keep the JSON of released journals, and are read back as their own type."""

from __future__ import annotations

import json
from pathlib import Path
from typing import Any

import pytest
from pydantic import ValidationError

import scaler
from scaler.engine.shared.keys import SHARED_KEYS
from scaler.migrations.rebalancing import AllSuspendedGroups
from scaler.model import journal_facts as facts
from scaler.model.journal_facts import Fact, fact_types, parse_fact
from scaler.model.pools import Operation
from tests.fakes.clock import BEGIN
from tests.released.shape import RELEASES

URL = "https://10.0.0.2:2380"
OPERATION = {"change": "set-size", "target": 4, "started": f"{BEGIN:%Y-%m-%dT%H:%M:%S}Z"}
NODE: dict[str, Any] = {"name": "web-1", "uid": "", "pool": None, "address": "", "labels": {}}
EXAMPLES: list[tuple[Fact, dict[str, Any]]] = [
    (facts.Intent(intent="set-size web 4"), {"intent": "set-size web 4"}),
    (facts.AddLearnerIntent(peer_url=URL), {"intent": "member add --learner", "peer_url": URL}),
    (facts.MemberAdded(member="2a", peer_url=URL), {"member": "2a", "peer_url": URL}),
    (facts.PromoteIntent(member="2a"), {"intent": "member promote", "member": "2a"}),
    (facts.RemoveLearnerIntent(removed="2a"), {"intent": "member remove", "removed": "2a"}),
    (facts.RemoveMemberIntent(id="2a", peer_url=URL), {"intent": "member remove", "id": "2a", "peer_url": URL}),
    (facts.MoveLeaderIntent(leader="1", to="2"), {"intent": "move leader", "from": "1", "to": "2"}),
    (facts.LeaderChanged(leader="1", term=7), {"leader": "1", "term": 7}),
    (facts.QuorumChanged(voter="m2", voters=2, quorum=2), {"voter": "m2", "voters": 2, "quorum": 2}),
    (facts.QuorumChanged(removed="m2", voters=1, quorum=1), {"removed": "m2", "voters": 1, "quorum": 1}),
    (facts.SnapshotTaken(snapshot="/a.db", revision=5, hash=6), {"snapshot": "/a.db", "revision": 5, "hash": 6}),
    (facts.CompactIntent(revision=5), {"intent": "compact", "revision": 5}),
    (facts.DataVerified(revision=5), {"revision": 5}),
    (facts.DeleteMasterLeaseIntent(key="/a"), {"intent": "delete masterlease", "key": "/a"}),
    (
        facts.EtcdEndpointsChanged(etcd_endpoints=[URL], etcd_endpoints_before=[]),
        {"etcd_endpoints": [URL], "etcd_endpoints_before": []},
    ),
    (facts.BootstrapTokens(tokens={"n1": "abcdef"}), {"tokens": {"n1": "abcdef"}}),
    (facts.PowerOnIntent(powered_on="n1"), {"intent": "power on", "powered_on": "n1"}),
    (facts.RebootIntent(host="n1", boot_id="b"), {"intent": "reboot", "host": "n1", "boot_id": "b"}),
    (facts.RestartIntent(host="m1"), {"intent": "restart", "host": "m1"}),
    (facts.HostsMoved(moved_hosts=["n1"]), {"moved_hosts": ["n1"]}),
    (
        facts.HookRan(hook="cmdb", action="after-add", host="n1", status=None),
        {"hook": "cmdb", "action": "after-add", "host": "n1", "status": None},
    ),
    (facts.OperationStarted(operation=Operation(change="set-size", target=4, started=BEGIN)), {"operation": OPERATION}),
    (facts.NodesReported(there={}), {"there": {}}),
    (
        facts.RebalancingChanged(suspended_rebalancing=["a"], resumed_rebalancing=[]),
        {"suspended_rebalancing": ["a"], "resumed_rebalancing": []},
    ),
    (AllSuspendedGroups(suspended_rebalancing=["a"]), {"suspended_rebalancing": ["a"]}),
    (facts.DrainBegun(drain_begun=facts.DrainedNode(name="web-1")), {"drain_begun": NODE}),
    (facts.DrainEnded(drain_ended="web-1"), {"drain_ended": "web-1"}),
]


@pytest.mark.parametrize(("fact", "data"), EXAMPLES, ids=[type(fact).__name__ for fact, _ in EXAMPLES])
def test_a_fact_is_written_as_its_json_and_read_back(fact: Fact, data: dict[str, Any]) -> None:
    assert json.dumps(fact.to_json()) == json.dumps(data)
    assert parse_fact(data) == fact
    assert data.keys() <= SHARED_KEYS["fact"]


def test_each_type_has_an_example() -> None:
    assert {type(fact) for fact, _ in EXAMPLES} == set(fact_types())


def test_each_fact_of_a_released_journal_has_a_type() -> None:
    recorded = []
    for path in RELEASES.glob("*/state/*/runs/*.jsonl"):
        events = map(json.loads, path.read_bytes().rstrip(b"\0").splitlines())
        recorded += [event["data"] for event in events if event["kind"] == "step-fact"]
    assert recorded
    for data in recorded:
        fact = parse_fact(data)
        assert fact, data
        assert fact.to_json() == data


def test_the_wording_of_an_intent_does_not_decide_its_type() -> None:
    assert isinstance(parse_fact({"intent": "other words", "peer_url": URL}), facts.AddLearnerIntent)
    assert isinstance(parse_fact({"intent": "member add", "id": "2a", "peer_url": URL}), facts.RemoveMemberIntent)


def test_a_fact_with_an_unknown_key_has_no_type() -> None:
    assert parse_fact({"intent": "member update", "peer_url": URL, "old_url": URL}) is None


def test_a_malformed_value_is_refused() -> None:
    with pytest.raises(ValidationError):
        parse_fact({"member": "m2", "peer_url": URL})


def test_a_run_keeps_the_groups_that_another_run_has_suspended() -> None:
    overlapping = facts.RebalancingChanged(suspended_rebalancing=["c"], resumed_rebalancing=["a"])
    assert overlapping.apply_to({"a", "b"}) == {"b", "c"}


def test_only_the_engine_and_the_listing_of_runs_see_the_json_of_facts() -> None:
    root = Path(scaler.__file__).parent
    sources = {path.relative_to(root).as_posix(): path.read_text(encoding="utf-8") for path in root.rglob("*.py")}
    readers = {path for path, text in sources.items() if '"step-fact"' in text}
    assert {path for path in readers if not path.startswith("engine/")} == {"cli/output/runs_view.py"}
