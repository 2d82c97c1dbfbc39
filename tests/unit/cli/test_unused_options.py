"""An option that has no effect on the kind of a cluster gets a warning, unless it is refused."""

from __future__ import annotations

import json
import re
from typing import TYPE_CHECKING, Any

import pytest
from typer.testing import CliRunner

from scaler.cli.main import app
from scaler.jobs import actions, argv
from tests.fakes.managed import Managed
from tests.unit.cli.command_tree import COMMANDS
from tests.unit.cli.commands import opened
from tests.unit.cli.pools import Pools

if TYPE_CHECKING:
    from pathlib import Path

HOST = "--name --user --port --key --ssh-config --node-ip"
PROMOTION = (
    "--timeout --force --allow-volume-loss --allow-emptydir-loss --allow-pending --no-outage --surge-for-budgets "
    "--ignore-budgets"
)
DRAIN = f"{PROMOTION} --ignore-daemonsets"
POOL = "--pool --autoscaler --rollback --verify"
SERVER = "--password-file --key-pair --security-group --hostname --resend"
ENDPOINT = "--vip --loadbalancers --address --allow-runtime-restart"
SIZE = "--to --at-least --at-most"
NEW = "--prepare --commit --allow-untested"
# For each kind and command line, the options that are used, that get a warning, and that are refused.
OPTIONS = {
    ("own", "add-node w6"): (
        f"--name --pool --label --taint --keep-going {NEW}",
        "--verify --user --port --key --ssh-config",
        f"--node-ip {SERVER}",
    ),
    ("cloud", "add-node i-1 --pool web"): (
        f"--pool --verify --keep-going {SERVER}",
        f"{HOST} {NEW}",
        "--label --taint",
    ),
    ("own", "remove-node w1"): (
        f"{DRAIN} --keep-cordon --max-unavailable --dead --keep-binaries --commit",
        "--autoscaler",
        "--keep-instances",
    ),
    ("cloud", "remove-node web-1"): (
        f"{DRAIN} --keep-cordon --max-unavailable --autoscaler --keep-instances",
        "--commit",
        "--dead --keep-binaries",
    ),
    ("own", "replace-node w1"): (
        f"{DRAIN} {NEW} --outdated --pool --dead --no-inherit",
        "--verify",
        "--autoscaler",
    ),
    ("cloud", "replace-node web-1"): (
        f"{DRAIN} --verify --autoscaler",
        f"{NEW} --no-inherit",
        "--outdated --pool --dead",
    ),
    ("own", "scale --pool web --to 3"): (
        f"{DRAIN} {NEW} {SIZE} --pool --workers --partial --partial-shrink --keep-cordon --max-unavailable",
        "",
        "--autoscaler --rollback --verify --provider-picks --min --max",
    ),
    ("cloud", "scale --pool web --to 3"): (
        f"{DRAIN} {POOL} {SIZE} --min --max --partial-shrink --keep-cordon --max-unavailable --provider-picks",
        NEW,
        "--workers --partial",
    ),
    ("own", "add-master w6"): (
        f"--name --allow-even {NEW} {PROMOTION}",
        "--user --port --key --ssh-config",
        # Their values here name no endpoint.
        f"--node-ip {SERVER} {ENDPOINT}",
    ),
    ("cloud", "add-master i-1"): (f"--allow-even {SERVER}", f"{HOST} {NEW} {PROMOTION}", ENDPOINT),
    ("own", "runs resume"): ("--allow-untested --commit", "", ""),
    ("cloud", "runs resume"): ("--allow-untested", "--commit", ""),
    ("own", "runs rollback 1"): ("--commit", "", ""),
    ("cloud", "runs rollback 1"): ("", "--commit", ""),
}
VALUES = {"--autoscaler": "keep", "--pool": "web", "--node-ip": "192.0.2.9"}


@pytest.fixture
def cluster(kind: str, tmp_path: Path, monkeypatch: pytest.MonkeyPatch) -> str:
    if kind == "cloud":
        Managed(tmp_path, monkeypatch).cloud.add("web", 2)
        return str(tmp_path)
    opened(Pools(tmp_path, "w6", workers=3, balancers=1, pools={"web": {}}), monkeypatch, tmp_path)
    return "prod"


def warned_of(text: object) -> set[str]:
    return set(re.findall(r"(--[a-z-]+) has no effect", str(text)))


def envelope(*words: str) -> Any:
    return json.loads(CliRunner().invoke(app, [*words, "--output", "json"]).stdout)


@pytest.mark.parametrize(("kind", "line"), OPTIONS)
def test_each_option_is_used_or_gets_a_warning_or_is_refused(cluster: str, kind: str, line: str) -> None:
    used, unused, refused = map(str.split, OPTIONS[kind, line])
    words = line.split()
    params: Any = (COMMANDS.get(" ".join(words[:2])) or COMMANDS[words[0]]).params
    options = {each.opts[0]: each for each in params if each.opts[0].startswith("--")}
    common = {"--cluster", "--plan", "--expect", "--yes", "--verbose", "--output"}
    assert options.keys() == {*used, *unused, *refused, *common}

    def run(*names: str) -> Any:
        given = [name if options[name].is_flag else f"{name}={VALUES.get(name, 1)}" for name in names]
        return CliRunner().invoke(app, [*words, *given, "--cluster", cluster, "--plan"])

    # These two options exclude each other.
    for left_out in {"--no-outage", "--ignore-budgets"} & options.keys() or {""}:
        assert warned_of(run(*(name for name in used if name != left_out)).output) == set()
        given = [name for name in unused if name != left_out]
        done = run(*given)
        assert (done.exit_code, warned_of(done.stdout)) == (run().exit_code, set(given))
    for name in refused:
        done = run(name)
        assert (done.exit_code, warned_of(done.output)) == (3, set()), name


@pytest.mark.parametrize(
    ("kind", "line", "unused"),
    [
        ("own", "add-node w6 --verify --user ops", {"--verify", "--user"}),
        ("cloud", "scale --pool web --to +1 --prepare --commit", {"--prepare", "--commit"}),
        ("cloud", "scale --pool web --to +1 --verify --allow-untested", set()),
        ("cloud", "pool create db --like web --size 1 --allow-untested", {"--allow-untested"}),
    ],
)
def test_json_has_the_warnings(cluster: str, line: str, unused: set[str]) -> None:
    result = envelope(*line.split(), "--cluster", cluster, "--plan")
    assert (result["exit_code"], warned_of(result["data"]["warnings"])) == (0, unused)


@pytest.mark.long
@pytest.mark.parametrize("kind", ["cloud"])
def test_a_result_without_warnings_of_its_own_gets_them_too(cluster: str, tmp_path: Path) -> None:
    job = {"schedule": "daily", "enabled": False, "action": {"do": "status"}}
    (tmp_path / "jobs.yaml").write_text(json.dumps({"jobs": {"check": job}}))
    result = envelope("job", "run", "check", "--commit", "--cluster", cluster)
    assert warned_of(result["data"].get("warnings")) == {"--commit"}, result


@pytest.mark.parametrize(("kind", "node"), [("own", "w1"), ("cloud", "web-1")])
def test_the_commands_of_jobs_get_no_warning(cluster: str, node: str) -> None:
    scale = actions.Scale.model_validate({"do": "scale", "pool": "web", "to": 3})
    for action in (scale, actions.RemoveNode(do="remove-node", hosts=(node,))):
        lines = CliRunner().invoke(app, [*argv.plan(action, cluster), "--output", "jsonl"]).stdout.splitlines()
        assert (json.loads(lines[-1])["command"], warned_of(lines)) == (action.do, set())
