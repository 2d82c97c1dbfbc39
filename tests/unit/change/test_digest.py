"""The values of an inventory and of a plan that count in its digest."""

from __future__ import annotations

from pathlib import Path
from typing import Any

import pytest

from scaler.change.digest import IGNORED, digest_of
from scaler.maintenance.reboot import recipe
from scaler.model.inventory import Host
from scaler.model.plans.plan import Plan, Reboots
from tests.unit import examples


def digest(
    *,
    hook: str = "/a/cmdb add --token one",
    checkout: str = "/a",
    login: Any = (),
    variables: Any = (),
    **settings: Any,
) -> str:
    connection = {"address": "127.0.0.7", **dict(login)}
    own = {"kubelet_environment": {"PASSWORD": "one", "PROXY": "http://me:one@localhost", **dict(variables)}}
    host = Host.model_validate({"name": "n1", "connection": connection, "variables": own})
    hooks = [{"name": "cmdb", "command": hook.split(), "at": ["before-add"]}]
    cluster = examples.cluster(directory=Path(checkout), settings=examples.settings(hooks=hooks, **settings))
    return digest_of(cluster, Plan(change="add-node", cluster="prod", hosts=(host,), steps=()))


@pytest.mark.parametrize(
    "other",
    [
        {"checkout": "/b", "hook": "/b/cmdb add --token one", "admin_kubeconfig": "/b/admin.kubeconfig"},
        {"login": {"user": "ci", "key": "/b/key", "password": "two", "sudo_password": "two"}},
        {"hook": "/a/cmdb add --token two"},
        {"variables": {"PASSWORD": "two", "PROXY": "http://me:two@localhost"}},
    ],
)
def test_paths_logins_and_secrets_do_not_count(other: dict[str, Any]) -> None:
    assert digest(**other) == digest()


@pytest.mark.parametrize(
    "other",
    [
        {"login": {"address": "127.0.0.8"}},
        {"login": {"port": 2222}},
        {"hook": "/a/cmdb delete --token one"},
        {"variables": {"GOGC": "50"}},
        {"kubernetes_version": "1.20.14"},
    ],
)
def test_addresses_hooks_variables_and_versions_count(other: dict[str, Any]) -> None:
    assert digest(**other) != digest()


def test_batches_that_pods_split_do_not_count_but_a_missing_drain_does() -> None:
    def of_reboot(*batches: str, ready: str = "abc") -> str:
        cluster, states, how = examples.cluster(), recipe.RebootStates("abc", ready, ()), Reboots(max_unavailable=3)
        steps = tuple(spec for batch in batches for spec in recipe.steps(cluster, batch, states, how))
        return digest_of(cluster, Plan(change="reboot", cluster="prod", hosts=(), steps=steps, reboot=how))

    assert of_reboot("abc") == of_reboot("ac", "b") != of_reboot("abc", ready="ab")


def test_a_new_field_counts() -> None:
    class Later(Plan):
        wipes: bool

    plans = [Later(change="add-node", cluster="prod", hosts=(), steps=(), wipes=each) for each in (False, True)]
    assert len({digest_of(examples.cluster(), plan) for plan in plans}) == 2


def test_each_ignored_field_exists() -> None:
    assert [name for model, names in IGNORED.items() for name in names - model.model_fields.keys()] == []
