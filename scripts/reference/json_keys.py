"""The tables of the keys that each command prints as JSON."""

import json
import re
from collections import defaultdict
from pathlib import Path
from typing import Any, NamedTuple
lazy from collections.abc import Iterator

lazy from pydantic import BaseModel

from scaler.engine.events import Event
from scaler.inventory.installers.update import Update
from scaler.jobs.week import Week
from scaler.model.certificates import CertificateList
from scaler.model.cloud_status import CloudStatus
from scaler.model.holder import Holder, Reservation
from scaler.model.journal_facts import Fact
from scaler.model.machine_pools import PoolMachine
from scaler.model.membership import MembershipTable
from scaler.model.plans.plan import AnyPlan, Plan
from scaler.model.plans.pool_plan import PoolPlan
from scaler.model.pools import Instance
from scaler.model.status import Status
from scaler.smoke_tests.results import NodeResult
from scripts.reference.commands import COMMANDS
from scripts.reference.error_kinds import subclasses
from scripts.reference.json_shapes import JsonObject, Shape
from scripts.reference.markdown import code, table

SNAPSHOTS = Path(__file__).parents[2] / "tests" / "interface" / "output"


class Output(NamedTuple):
    """The ``data`` of a ``command``, on a self-managed cluster unless it ``is_managed``."""

    command: str
    is_managed: bool = False


_CHANGE = Output("changes")
_MANAGED_CHANGE = Output("changes", is_managed=True)
_STATUS = (Output("status"), Output("status", is_managed=True))
# Other snapshots begin with the name of their command, after "cloud-" for a managed cluster.
_OUTPUT_OF_SNAPSHOT = {
    "change": _CHANGE,
    "cloud-change": _MANAGED_CHANGE,
    "cloud-replace-node": _MANAGED_CHANGE,
    "pool-replace": _MANAGED_CHANGE,
    "adopt-refresh": Output("adopt --refresh"),
    "apply-check": Output("apply --check"),
    "inventory-show-cloud": Output("inventory show", is_managed=True),
}
# The models that are printed, with their paths. They also have the keys that are left out while they are empty.
_MODELS: list[tuple[Output, str, type[BaseModel]]] = [
    (_CHANGE, "measures.sets", MembershipTable),
    (_CHANGE, "installer", Update),
    (Output("status"), "", Status),
    (Output("status", is_managed=True), "", CloudStatus),
    (Output("certs list"), "", CertificateList),
    (Output("job next"), "week", Week),
    (Output("pool show"), "machines[]", PoolMachine),
    (Output("pool show", is_managed=True), "instances[]", Instance),
    (Output("unlock"), "lock", Holder),
    (Output("unlock"), "reservations[]", Reservation),
    (Output("verify"), "nodes[]", NodeResult),
]
# The keys that any change prints in some cases, and that the common snapshot therefore lacks.
_OCCASIONAL_KEYS = ("digest", "renew_before")
# Objects that another table or page describes, as "COMMAND: PATH".
_DESCRIBED_ELSEWHERE = re.compile(
    r".*: (plan|events|facts|kubeconfig|worker_model)\b|inventory show: variables|unlock: .*holder"
    r"|job (run:|show: settings|history: records|list: jobs\[]\.last)"
)
# Whatever the manual shows must stay compatible, so it shows only these objects of a plan.
_PLAN_OBJECTS = (
    *("steps[]", "seen.*", "pods[]", "sizing", "marks.*", "from_model", "from_master", "entries"),
    *("endpoint_moves[]", "endpoint", "restore", "upgrade", "upgrade.hosts.*", "upgrade.dns", "renewal"),
    *("renewal.due[]", "settings_change", "settings_change.hosts.*", "databases[]"),
)
_POOL_PLAN_OBJECTS = ("hosts[]", "wants", "wants.replacement", "wants.growth", "wants.servers")


def blocks() -> dict[str, str]:
    """Return the blocks about JSON in output.md."""
    shapes = _shapes()
    status = {output: shapes.pop(output) for output in _STATUS}
    _leave_out_repeated(status[_STATUS[1]], status[_STATUS[0]])
    changes = _pop_changes(shapes)
    return {
        "keys of changes": _commands_table(changes),
        "keys of plans": _plans_table(),
        "keys of status": _commands_table(status),
        "keys of other commands": _commands_table(shapes),
        "keys of events": _events_table(),
    }


def _shapes() -> dict[Output, Shape]:
    shapes: dict[Output, Shape] = defaultdict(Shape)
    for file in sorted(SNAPSHOTS.glob("*.json")):
        snapshot: dict[str, Any] = json.loads(file.read_text(encoding="utf-8"))
        if snapshot.get("data"):
            shapes[_output_of(file.stem.removesuffix("-plan"))].add_snapshot(snapshot["data"])
    shapes[_CHANGE].add_snapshot(dict.fromkeys(_OCCASIONAL_KEYS))
    for output, path, model in _MODELS:
        if key := re.match(r"\w+", path):
            shapes[output].add_snapshot({key[0]: None})
        shapes[output].add_model(model, path)
    return dict(sorted(shapes.items()))


def _output_of(snapshot: str) -> Output:
    if snapshot in _OUTPUT_OF_SNAPSHOT:
        return _OUTPUT_OF_SNAPSHOT[snapshot]
    name = snapshot.removeprefix("cloud-")
    commands = (command.removeprefix("scaler ") for command in COMMANDS)
    matching = [command for command in commands if f"{name}-".startswith(f"{command.replace(' ', '-')}-")]
    if not matching:
        raise SystemExit(f"{SNAPSHOTS / snapshot}.json: begin its name with that of its command")
    return Output(max(matching, key=len), is_managed=name != snapshot)


def _pop_changes(shapes: dict[Output, Shape]) -> dict[Output, Shape]:
    """Remove the results of changes from ``shapes``; return the common keys, then the further keys of each command."""
    changes = {output: shapes.pop(output) for output in (_CHANGE, _MANAGED_CHANGE)}
    common_keys = changes[_CHANGE].objects[""].keys.keys()
    for output, shape in list(shapes.items()):
        keys = shape.objects[""].keys
        if {"plan", "added", "removed"} <= keys.keys():
            shape.objects[""].keys = {key: values for key, values in keys.items() if key not in common_keys}
            # A run has only the measures of its steps, so a snapshot shows few of them.
            shape.objects.pop("measures", None)
            changes[output] = shapes.pop(output)
    return changes


def _leave_out_repeated(shape: Shape, earlier: Shape) -> None:
    for path, each in earlier.objects.items():
        if shape.objects.get(path) == each:
            del shape.objects[path]


def _commands_table(shapes: dict[Output, Shape]) -> str:
    return table(("command", "object", "keys", "meaning"), [row for each in shapes.items() for row in _rows(*each)])


def _rows(output: Output, shape: Shape) -> Iterator[tuple[str, ...]]:
    """Yield a row for each object of ``shape``; only the first one names the command."""
    title = output.command if output.command == _CHANGE.command else code([output.command])
    title += " (managed)" if output.is_managed else ""
    for path, each in sorted(shape.objects.items()):
        if each.keys and not _DESCRIBED_ELSEWHERE.match(f"{output.command}: {path}"):
            yield title, *_cells(path or "data", each)
            title = ""


def _cells(path: str, described: JsonObject) -> tuple[str, str, str]:
    return code([path]), _keys(described.keys), described.meaning


def _keys(keys: dict[str, tuple[str, ...]]) -> str:
    return ", ".join(f"`{key}` ({code(values)})" if values else f"`{key}`" for key, values in keys.items())


def _plans_table() -> str:
    common, of_hosts, of_pools = Shape(), Shape(), Shape()
    common.add_model(AnyPlan)
    of_hosts.add_model(Plan)
    of_pools.add_model(PoolPlan)
    rows = [_cells("plan", common.objects[""])]
    for kind, shape, paths in (("self-managed", of_hosts, _PLAN_OBJECTS), ("managed", of_pools, _POOL_PLAN_OBJECTS)):
        own_keys = dict(item for item in shape.objects[""].keys.items() if item not in common.objects[""].keys.items())
        rows.append(("`plan`", _keys(own_keys), f"A plan for a {kind} cluster also has these keys."))
        rows += [_cells(path, _find(shape, path)) for path in paths]
    return table(("object", "keys", "meaning"), rows)


def _find(shape: Shape, path: str) -> JsonObject:
    if path not in shape.objects:
        raise SystemExit(f"{__file__}: a plan has no {path} any more")
    return shape.objects[path]


def _events_table() -> str:
    events, facts = Shape(), Shape()
    events.add_model(Event)
    for fact in subclasses(Fact):
        facts.add_model(fact)
    rows = [
        ("an event", _keys(events.objects[""].keys)),
        ("`data` of a `step-fact`", code(sorted(facts.objects[""].keys))),
    ]
    return table(("object", "keys"), rows)
