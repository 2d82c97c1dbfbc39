"""The blocks about jobs: the keys of jobs.yaml, the actions, the record and the metrics."""

import ast
import inspect
import json
import re
from datetime import time
from itertools import pairwise
from typing import Any, Literal, cast, get_args, get_origin
lazy from collections.abc import Iterable

from pydantic import BaseModel
from typer.core import TyperArgument, TyperOption
lazy from pydantic.fields import FieldInfo

from scaler.jobs import metrics, model, targets
from scaler.jobs.actions import ACTIONS, Action, DrainingAction
from scaler.jobs.history import JobRecord
from scaler.model import drain, durations
from scaler.model.clouds import KINDS
from scripts.reference.commands import COMMANDS
from scripts.reference.markdown import code, from_text, table

# The models whose keys are no options, by the name of their block.
MODELS: dict[str, tuple[type[BaseModel], ...]] = {
    "keys of the file": (model.Jobs,),
    "keys of a job": (model.Job,),
    "keys of window": (model.Window,),
    "keys of guards": (model.Guards,),
    "keys of on_failure": (model.OnFailure,),
    "keys of notify": (targets.Webhook, targets.Mail),
}
_HEAD = ("key", "default", "meaning")
_OPTION = re.compile(r"--([a-z-]+)")
_DRAIN_KEYS = [option.name for option in drain.OPTIONS]
_DURATION = get_args(durations.Seconds)[1]


def blocks() -> dict[str, str]:
    """Return the blocks by name."""
    found = {name: _keys(models) for name, models in MODELS.items()}
    found["job actions"] = "\n\n".join([*map(_action, ACTIONS), _drain_keys()])
    return found | {"job record": _record(), "job metrics": _metrics()}


def docstrings(kind: type[BaseModel]) -> dict[str, str]:
    """Return the docstring below each field of a model that has one, as Markdown."""
    (definition,) = ast.parse(inspect.getsource(kind)).body
    found = {}
    for statements in pairwise(ast.iter_child_nodes(definition)):
        match statements:
            case (ast.AnnAssign(target=ast.Name(id=name)), ast.Expr(value=ast.Constant(value=str(text)))):
                found[name] = text.replace("``", "`")
    return found


def _explanation(kind: type[BaseModel], name: str) -> str:
    if name not in docstrings(kind):
        raise SystemExit(f"{kind.__module__}.{kind.__name__}.{name}: add a docstring; then run: make reference")
    return docstrings(kind)[name]


def _keys(models: Iterable[type[BaseModel]]) -> str:
    rows = {}
    for kind in models:
        for name, field in kind.model_fields.items():
            rows[name] = (code([name]), _default(field), _with_values(_explanation(kind, name), field))
    return table(_HEAD, rows.values())


def _default(field: FieldInfo) -> str:
    """Return the default of a key as it is written in the file; empty if it has no single value."""
    if field.is_required():
        return "required"
    if field.default in (None, "", (), {}) or isinstance(field.default, BaseModel):
        return ""
    return code([durations.as_text(field.default) if _DURATION in field.metadata else _as_written(field.default)])


def _as_written(value: object) -> str:
    match value:
        case bool():
            return json.dumps(value)
        case tuple():
            return f"[{', '.join(value)}]"
        case time():
            return f"{value:%H:%M}"
    return str(value)


def _with_values(meaning: str, field: FieldInfo) -> str:
    """Return ``meaning`` with the maximum of the key, and with its possible values unless it names them."""
    sentences = [meaning]
    is_list = get_origin(field.annotation) is tuple
    for kind in () if is_list else (field.annotation, *get_args(field.annotation)):
        values = get_args(kind) if get_origin(kind) is Literal else ()
        if not all(f"`{value}`" in meaning for value in values):
            sentences.append(f"The values are {code(values)}." if values[1:] else f"The value is {code(values)}.")
    sentences += [f"It is at most {limit.le}." for limit in field.metadata if hasattr(limit, "le")]
    return " ".join(sentences)


def _action(do: str) -> str:
    """Return the section of an action."""
    kind = ACTIONS[do]
    of_drain = kind.model_fields.keys() & _DRAIN_KEYS if issubclass(kind, DrainingAction) else set()
    rows = [_action_row(do, name) for name in kind.model_fields if name not in {"do", *of_drain}]
    sentences = [(kind.__doc__ or "").replace("``", "`")]
    if _is_refused_in_clouds(do):
        sentences.append("This action is only for self-managed clusters.")
    if of_drain:
        lacking = [name for name in _DRAIN_KEYS if name not in of_drain]
        exception = f", except {code(lacking)}" if lacking else ""
        sentences.append(f"It also takes the [keys of a drain](#keys-of-a-drain){exception}.")
    return "\n\n".join(filter(None, [f"### `do: {do}`", " ".join(sentences), table(_HEAD, rows)]))


def _is_refused_in_clouds(do: str, *keys: str) -> bool:
    """Return whether a managed cluster refuses the action with a pool and with ``keys``."""
    values: dict[str, Any] = {"do": do, **dict.fromkeys(("pool", *keys), True)}
    action = cast("Action", ACTIONS[do].model_construct(**values))
    return bool(model.why_unsupported(action, KINDS[0], rolls_back=False))


def _action_row(do: str, name: str) -> tuple[str, str, str]:
    """Return the row of a key; what its model does not declare comes from the command's option."""
    kind = ACTIONS[do]
    field = kind.model_fields[name]
    parameter = _parameter(do, name)
    if parameter is None or name in docstrings(kind):
        meaning = _explanation(kind, name)
    else:
        meaning = _with_keys(parameter.help or "")
    if name in model.ONLY_MANAGED:
        meaning += " It is only for managed clusters."
    elif _is_refused_in_clouds(do, name) and not _is_refused_in_clouds(do):
        meaning += " It is only for self-managed clusters."
    default = _default(field)
    if not default and parameter and parameter.default:
        default = code([str(parameter.default)])
    return code([name]), default, _with_values(meaning, field)


def _parameter(do: str, name: str) -> TyperArgument | TyperOption | None:
    """Return the option of a key, or the argument for ``hosts``."""
    command = COMMANDS.get(f"scaler {do}")
    for parameter in command.params if command else ():
        if isinstance(parameter, TyperArgument) and name == "hosts":
            return parameter
        if isinstance(parameter, TyperOption) and drain.flag(name) in parameter.opts:
            return parameter
    return None


def _with_keys(help_text: str) -> str:
    """Return the help of an option as Markdown, with keys in place of the options that it names."""
    return _OPTION.sub(lambda option: option[1].replace("-", "_"), from_text(help_text))


def _drain_keys() -> str:
    rows = [
        (f"`{name}`", f"`{json.dumps(default)}`", _with_keys(offered.help)) for name, default, offered in drain.OPTIONS
    ]
    return f"### Keys of a drain\n\n{table(_HEAD, rows)}"


def _record() -> str:
    rows = []
    for name, field in JobRecord.model_fields.items():
        sentences = [_with_values(_explanation(JobRecord, name), field)]
        for kind in (field.annotation, *get_args(field.annotation)):
            if isinstance(kind, type) and issubclass(kind, BaseModel):
                keys = [key for key, each in kind.model_fields.items() if not each.exclude]
                sentences.append(f"The keys are {code(keys)}.")
        if field.exclude_if:
            sentences.append("It is missing if it does not apply.")
        rows.append((code([field.serialization_alias or name]), " ".join(sentences)))
    return table(("field", "meaning"), rows)


def _metrics() -> str:
    rows = [(code([name]), *about.split(": ", maxsplit=1)) for name, about in metrics.ABOUT.items()]
    return table(("metric", "type", "meaning"), rows)
