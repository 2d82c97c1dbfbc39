from __future__ import annotations

from typing import Any
from unittest.mock import Mock

import pytest
from hypothesis import given, seed, settings
from hypothesis import strategies as st

from scaler.drain.forecast.forecast import forecast
from scaler.drain.node_choice import choose as choose_module
from scaler.drain.node_choice.choose import Candidate, ChoiceRules, choose
from scaler.model.drain import Drain
from scaler.model.pods import Pod, PodStatus
from scaler.model.state import Condition, Node
from scaler.model.workload import Budget, Workload
from tests.fakes.kube import node
from tests.messages import naming

DRAIN = Drain()


def workload(requests: list[list[int]], **more: Any) -> Workload:
    """Return nodes n0, n1, … of one CPU, each with pods that request so many thousandths of it."""
    nodes, pods = [], {}
    for number, own in enumerate(requests):
        item = node(f"n{number}")
        item["status"]["allocatable"] = {"cpu": "1", "pods": "110"}
        nodes.append(Node.model_validate(item))
        pods[f"n{number}"] = [_pod(f"n{number}", at, cpu) for at, cpu in enumerate(own)]
    return Workload(nodes, pods, **more)


def _pod(on: str, number: int, cpu: int) -> Pod:
    owner = {"kind": "ReplicaSet", "name": "web", "controller": True, "apiVersion": "apps/v1"}
    metadata = {"name": f"{on}-{number}", "labels": {"on": on}, "ownerReferences": [owner]}
    spec = {"nodeName": on, "containers": [{"resources": {"requests": {"cpu": f"{cpu}m"}}}]}
    return Pod.model_validate({"metadata": metadata, "spec": spec, "status": {"phase": "Running"}})


def candidates(cluster: Workload, domains: int = 1) -> list[Candidate]:
    return [Candidate(each.name, f"zone-{at % domains}") for at, each in enumerate(cluster.nodes)]


def test_the_fullest_domain_comes_before_the_cost_and_is_named() -> None:
    cluster = workload([[1, 1, 1], [], [1, 1]])
    assert choose(cluster, candidates(cluster, 2), 1, ChoiceRules(DRAIN)).chosen == {
        "n2": naming("zone-0", "2 pods", "2m CPU")
    }


def test_a_node_with_a_pod_that_its_budget_holds_at_the_moment_comes_later() -> None:
    status = {"observedGeneration": 1, "expectedPods": 3, "desiredHealthy": 2, "currentHealthy": 1}
    spec = {"selector": {"matchLabels": {"on": "n0"}}}
    cluster = workload(
        [[1], [1, 1]], budgets=[Budget.model_validate({"metadata": {"name": "b"}, "spec": spec, "status": status})]
    )
    assert list(choose(cluster, candidates(cluster), 1, ChoiceRules(DRAIN)).chosen) == ["n1"]


@pytest.mark.parametrize(("cautious", "expected"), [(True, []), (False, ["n0"])])
def test_a_cautious_choice_does_not_depend_on_the_schedulers_luck(*, cautious: bool, expected: list[str]) -> None:
    cluster = workload([[600, 300], [400], [700]])
    only = [each._replace(stays="" if each.name == "n0" else "needed") for each in candidates(cluster)]
    assert list(choose(cluster, only, 1, ChoiceRules(DRAIN, cautious=cautious)).chosen) == expected


@seed(1)
@settings(max_examples=80, deadline=None)
@given(st.lists(st.lists(st.sampled_from([50, 200, 330]), max_size=3), min_size=2, max_size=7), st.data())
def test_the_chosen_nodes_can_be_drained_together_and_no_other_could_leave_with_them(
    requests: list[list[int]], data: st.DataObject
) -> None:
    cluster, count = workload(requests), data.draw(st.integers(1, len(requests) - 1))
    choice = choose(cluster, candidates(cluster, 2), count, ChoiceRules(DRAIN))
    assert not forecast(cluster, set(choice.chosen), DRAIN).obstacles
    if len(choice.chosen) < count:
        assert choice.passed_over.keys() == cluster.by_name.keys() - choice.chosen.keys()
        assert all(forecast(cluster, {*choice.chosen, name}, DRAIN).obstacles for name in choice.passed_over)


def test_the_choice_among_5000_nodes_needs_few_forecasts(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, counted = workload([[100]] * 5000), Mock(wraps=forecast)
    monkeypatch.setattr(choose_module, "forecast", counted)
    assert len(choose(cluster, candidates(cluster, 3), 1000, ChoiceRules(DRAIN)).chosen) == 1000
    assert counted.call_count < 100


def test_a_search_among_5000_full_nodes_ends_at_the_limit_of_its_effort(monkeypatch: pytest.MonkeyPatch) -> None:
    cluster, counted = workload([[600]] * 5000), Mock(wraps=forecast)
    monkeypatch.setattr(choose_module, "forecast", counted)
    # The whole effort takes seconds by design; an eighth of it allows an eighth of the forecasts.
    monkeypatch.setattr(choose_module, "_EFFORT", choose_module._EFFORT // 8)
    assert not choose(cluster, candidates(cluster, 3), 10, ChoiceRules(DRAIN)).chosen
    assert counted.call_count < 100 / 8


def test_the_search_finds_how_many_of_many_nodes_can_leave() -> None:
    cluster = workload([[400]] * 100)
    assert len(choose(cluster, candidates(cluster, 3), 90, ChoiceRules(DRAIN)).chosen) == 50


def with_budget(requests: list[list[int]]) -> Workload:
    """Return the workload with Ready pods, and a budget that lets one of all pods go at a time."""
    cluster, count = workload(requests), sum(map(len, requests))
    ready = PodStatus(phase="Running", conditions=(Condition(type="Ready"),))
    pods = {name: [pod.model_copy(update={"status": ready}) for pod in own] for name, own in cluster.pods.items()}
    status = {"observedGeneration": 1, "expectedPods": count, "desiredHealthy": count - 1, "disruptionsAllowed": 1}
    budget = Budget.model_validate({"metadata": {"name": "web"}, "spec": {"selector": {}}, "status": status})
    return Workload(cluster.nodes, pods, budgets=[budget])


@pytest.mark.parametrize("count", [2, 3, 4])
def test_an_ordinary_budget_does_not_turn_a_lack_of_room_into_no_change(count: int) -> None:
    cluster = with_budget([[300, 300]] * 6)
    choice = choose(cluster, candidates(cluster), count, ChoiceRules(DRAIN, cautious=True))
    assert len(choice.chosen) == 2
    assert all(reason == naming("fit on no node") for reason in choice.passed_over.values())


@seed(99)
@settings(max_examples=40, deadline=None)
@given(st.lists(st.lists(st.sampled_from([100, 300, 450]), max_size=2), min_size=2, max_size=7), st.integers(1, 3))
def test_a_partial_shrink_never_removes_fewer_nodes_than_a_smaller_request(
    requests: list[list[int]], domains: int
) -> None:
    cluster, rules = with_budget(requests), ChoiceRules(DRAIN, cautious=True)
    removed = [
        len(choose(cluster, candidates(cluster, domains), count, rules).chosen) for count in range(1, len(requests) + 1)
    ]
    assert removed == sorted(removed)
