from __future__ import annotations

from typing import Any, get_args

import pytest
import typer
from pydantic import TypeAdapter

from scaler.cli.main import app
from scaler.jobs import argv as job_argv
from scaler.jobs.actions import Action, Apply, DrainingAction, Reboot, RemoveNode, Repair, Scale
from scaler.model.drain import OPTIONS
from tests.unit.cli.command_tree import COMMANDS

ACTIONS: dict[str, tuple[dict[str, Any], str]] = {
    "workers": ({"do": "scale", "workers": 4}, "scale --workers 4 --partial-shrink --cluster prod --yes --output json"),
    "none": (
        {"do": "scale", "workers": 0, "timeout": "0s"},
        "scale --workers 0 --partial-shrink --timeout 0s --cluster prod --yes --output json",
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


@pytest.mark.parametrize("kind", [Scale, RemoveNode, Reboot, Repair, Apply])
def test_an_action_has_the_drain_options_of_its_command(kind: type[DrainingAction]) -> None:
    (do,) = get_args(kind.model_fields["do"].annotation)
    drain_options = {option.name for option in OPTIONS}
    of_command = {param.name for param in COMMANDS[do].params}
    assert drain_options & kind.model_fields.keys() == drain_options & of_command
