from __future__ import annotations

from typing import Any

import pytest
import typer
from pydantic import TypeAdapter

from scaler.cli.main import app
from scaler.jobs import argv as job_argv
from scaler.jobs.actions import ACTIONS as MODELS
from scaler.jobs.actions import Action
from scaler.model.drain import flag
from tests.unit.cli.command_tree import COMMANDS

ACTIONS: dict[str, tuple[dict[str, Any], str]] = {
    "workers": ({"do": "scale", "workers": 4}, "scale --workers 4 --partial-shrink --cluster prod --yes --output json"),
    "none": (
        {"do": "scale", "workers": 0, "timeout": "1s"},
        "scale --workers 0 --partial-shrink --timeout 1s --cluster prod --yes --output json",
    ),
    "all or nothing": (
        {"do": "scale", "workers": 1, "partial_shrink": False},
        "scale --workers 1 --cluster prod --yes --output json",
    ),
    "remove several": (
        {"do": "remove-node", "hosts": ["n1", "n2"], "max_unavailable": 2, "keep_binaries": True},
        "remove-node n1 n2 --max-unavailable=2 --keep-binaries --cluster prod --yes --output json",
    ),
    "remove from a pool": (
        {"do": "remove-node", "hosts": ["n1"], "terminate_instances": True, "autoscaler": "pin"},
        "remove-node n1 --terminate-instances --autoscaler=pin --cluster prod --yes --output json",
    ),
    "some checks": (
        {"do": "verify", "checks": "join", "skip": ["policy", "dns"], "peer": ["m1", "n2"], "timeout": "5m"},
        "verify --checks=join --skip=policy,dns --peer=m1 --peer=n2 --timeout=300 --cluster prod --output json",
    ),
    "pool": (
        {"do": "scale", "pool": "web", "to": 6, "partial": True, "timeout": "5m", "force": True},
        "scale --pool web --to 6 --partial --timeout 300s --force --cluster prod --yes --output json",
    ),
    "zero": (
        {"do": "scale", "workers": 0, "ignore_budgets": True, "allow_emptydir_loss": True},
        "scale --workers 0 --partial-shrink --allow-emptydir-loss --ignore-budgets --cluster prod --yes --output json",
    ),
    "options of a removal": (
        {"do": "remove-node", "hosts": ["n1"], "ignore_daemonsets": False, "keep_cordon": True},
        "remove-node n1 --no-ignore-daemonsets --keep-cordon --cluster prod --yes --output json",
    ),
    "verify a load balancer": (
        {"do": "verify", "with_load_balancer": True},
        "verify --with-load-balancer --cluster prod --output json",
    ),
    "no outage": (
        {"do": "reboot", "all": True, "no_outage": True, "surge_for_budgets": True},
        "reboot --no-outage --surge-for-budgets --all --cluster prod --yes --output json",
    ),
    "cloud": (
        {"do": "scale", "pool": "web", "to": 6, "autoscaler": "pin", "rollback": True},
        "scale --pool web --to 6 --partial-shrink --autoscaler pin --rollback --cluster prod --yes --output json",
    ),
    "add": (
        {"do": "add-node", "hosts": ["n1", "n2"], "keep_going": True},
        "add-node n1 n2 --keep-going --cluster prod --yes --output json",
    ),
    "add-node untested": (
        {"do": "add-node", "hosts": ["n1"], "allow_untested": True},
        "add-node n1 --allow-untested --cluster prod --yes --output json",
    ),
    "scale untested": (
        {"do": "scale", "workers": 3, "allow_untested": True},
        "scale --workers 3 --partial-shrink --allow-untested --cluster prod --yes --output json",
    ),
    "repair untested": (
        {"do": "repair", "allow_untested": True},
        "repair --allow-untested --cluster prod --yes --output json",
    ),
    "remove": (
        {"do": "remove-node", "hosts": ["n1"], "allow_volume_loss": True},
        "remove-node n1 --allow-volume-loss --cluster prod --yes --output json",
    ),
    "reboot": (
        {"do": "reboot", "hosts": ["n1"], "if_required": True, "run": "-x;y", "boot_timeout": "5m", "force": True},
        "reboot n1 --force --if-required --run=-x;y --boot-timeout=300 --cluster prod --yes --output json",
    ),
    "reboot all": (
        {"do": "reboot", "all": True, "max_unavailable": 1, "skip_unhealthy": True, "run_timeout": 9},
        "reboot --all --skip-unhealthy --max-unavailable=1 --run-timeout=9 --cluster prod --yes --output json",
    ),
    "repair": (
        {"do": "repair", "pool": "web", "after": "5m", "max_unhealthy": 2, "timeout": 60},
        "repair --timeout=60 --pool=web --after=300 --max-unhealthy=2 --cluster prod --yes --output json",
    ),
    "apply": (
        {"do": "apply", "prune": True, "max_unavailable": 2, "timeout": "1m", "force": True},
        "apply --timeout=60 --force --prune --max-unavailable=2 --cluster prod --yes --output json",
    ),
    "apply-check": ({"do": "apply", "check": True}, "apply --check --cluster prod --output json"),
    "verify": ({"do": "verify", "hosts": ["n1"]}, "verify n1 --cluster prod --output json"),
    "defrag": ({"do": "defrag"}, "defrag --cluster prod --yes --output json"),
    "status": ({"do": "status"}, "status --cluster prod --output json"),
    "certs": ({"do": "certs", "warn_days": 9}, "certs list --cluster prod --output json"),
    "snapshot": (
        {"do": "snapshot", "keep": 3, "directory": "/srv/etcd"},
        "snapshot --keep 3 --directory /srv/etcd --cluster prod --output json",
    ),
}


def action(name: str) -> Action:
    validated: Action = TypeAdapter(Action).validate_python(ACTIONS[name][0])
    return validated


@pytest.mark.parametrize("name", ACTIONS)
def test_an_action_is_the_command_that_a_person_would_type(name: str) -> None:
    assert " ".join(job_argv.command(action(name), "prod")) == ACTIONS[name][1]


def parsed(argv: tuple[str, ...]) -> dict[str, Any]:
    """Let the command line's own parser take ``argv``, as far as before it does something."""
    command: Any = typer.main.get_command(app)
    words = list(argv)
    while hasattr(command, "commands"):
        command = command.commands[words.pop(0)]
    found: dict[str, Any] = command.make_context(argv[0], words).params
    return found


@pytest.mark.parametrize("name", sorted(set(ACTIONS) - {"verify"}))
def test_the_command_line_accepts_the_arguments_without_a_prompt(name: str) -> None:
    options = parsed(job_argv.command(action(name), "prod"))
    assert (options["cluster"], options["output"]) == ("prod", "json")
    assert options.get("yes", True) is not options.get("check", False)
    assert options.get("plan", False) is False


@pytest.mark.parametrize("name", ["workers", "pool", "cloud", "add", "remove"])
def test_planning_has_the_same_options_with_plan_in_place_of_yes(name: str) -> None:
    plan, act = parsed(job_argv.plan(action(name), "prod")), parsed(job_argv.command(action(name), "prod"))
    assert (plan.pop("plan"), plan.pop("yes"), act.pop("plan"), act.pop("yes")) == (True, False, False, True)
    assert plan == act


def test_the_command_line_accepts_resume_rollback_and_status() -> None:
    assert parsed(job_argv.resume("r1", "prod"))["run"] == "r1"
    assert parsed(job_argv.roll_back("r1", "prod"))["yes"] is True
    assert parsed(job_argv.status("prod"))["watch"] is False


# The job sets these options itself, or has them as keys of its own or of the inventory.
SET_ELSEWHERE = "--cluster --output --yes --plan --expect --verbose --commit --prepare"
# The other options that are no keys, with the reason.
NO_KEYS = {
    "scale": {"--provider-picks": "nodes would be terminated without a drain"},
    "add-node": {
        "--name --user --port --key --node-ip --ssh-config --pool --label --taint": "the inventory describes the hosts",
        "--count --autoscaler --rollback --verify": "a job scales the pools of a cloud",
        "--password-file --key-pair --security-group --hostname --resend": "a server's disk is erased",
    },
    "remove-node": {"--dead": "a person must confirm that a host is lost"},
    "apply": {
        "--allow-even": "a job changes no member of etcd",
        "--allow-outdated": "a person must review the inventory",
    },
    "status": {"--watch --wait --every": "the schedule and on_failure repeat a job"},
}


# The action certs runs several commands.
@pytest.mark.parametrize("do", sorted(MODELS.keys() - {"certs"}))
def test_each_option_of_a_command_is_a_key_of_its_action(do: str) -> None:
    params = [param for param in COMMANDS[do].params if param.opts[0].startswith("--")]
    options = {param.opts[0] for param in params}
    # The value false gives an option like --no-ignore-daemonsets.
    options |= {other for param in params for other in param.secondary_opts if not other.startswith("--no-")}
    left_out = " ".join([SET_ELSEWHERE, *NO_KEYS.get(do, ())]).split()
    keys = MODELS[do].model_fields.keys() - {"do", "hosts"}
    assert set(map(flag, keys)) == options.difference(left_out)
