"""Read ``jobs.yaml`` from an inventory's directory, and report every error with its line and path."""

from __future__ import annotations

import difflib
import os
import re
from contextlib import suppress
from typing import TYPE_CHECKING, Any

from pydantic import ValidationError
from ruamel.yaml import YAML
from ruamel.yaml.constructor import SafeConstructor
from ruamel.yaml.nodes import ScalarNode

from scaler import assets
from scaler.clients.local import safe_yaml, text
from scaler.clients.local.places import OWN_DIRECTORY
from scaler.errors import InputError
from scaler.jobs import actions, model, targets
from scaler.jobs.model import Jobs
from scaler.model.base import message_of
from scaler.model.clouds import BINARY

if TYPE_CHECKING:
    from collections.abc import Collection
    from pathlib import Path

    from pydantic import BaseModel
    from pydantic_core import ErrorDetails

FILE = "jobs.yaml"
_EXAMPLE = assets.INVENTORIES / "example" / FILE
MAX_JOBS = 1000
_SIZES = ("workers", "to", "at_least", "at_most", "min", "max")
_UNQUOTED_SCHEDULE = re.compile(r"\bschedule: +(@\w+|\*[^#\r\n}]*[^#\s}])")
# Without a value, these keys of actions and of guards would silently mean all hosts, a real change, or no limit.
_EMPTY: dict[str, dict[str, object]] = {
    "apply": {"check": None},
    "repair": {"pool": None},
    "scale": {"pool": None},
    "verify": {"hosts": ()},
    "guards": {"max_change": None, "min_ready": None},
}
_PLACEHOLDER_JOB = {"schedule": "@daily", "action": {"do": "status"}}
# The values of these keys are commands, which may have secrets.
_COMMANDS = {"run", "no_alert", "action", "guards"}
# The places at which a misplaced key may belong.
_PLACES: dict[str, type[BaseModel]] = {
    "the whole file": Jobs,
    "a job": model.Job,
    "window": model.Window,
    "guards": model.Guards,
    "on_failure": model.OnFailure,
    **{f"the action {do}": action for do, action in actions.ACTIONS.items()},
}
_OF_TARGETS: dict[str, type[BaseModel]] = {
    "(webhook)": targets.Webhook,
    "(mail)": targets.Mail,
    "url": targets.Secret,
    "secret": targets.Secret,
}
_REPLACED_KEYS = {
    "delete_emptydir_data": "use allow_emptydir_loss to accept the loss of emptyDirs, "
    "or allow_volume_loss to accept that of all data on the nodes",
}


def find(directory: Path) -> Path | None:
    """Return the file of an inventory's jobs, or None; raises InputError if it has several."""
    paths = [place / name for place in (directory, directory / OWN_DIRECTORY) for name in (FILE, "jobs.yml")]
    found = [path for path in paths if os.path.lexists(path)]
    if len(found) > 1:
        names = " and ".join(str(path.relative_to(directory)) for path in found)
        raise InputError(f"{directory} has both {names}", hint="move all jobs into one, delete the other")
    return found[0] if found else None


def read(directory: Path, cluster: str, kind: str = BINARY) -> Jobs:
    """Return the jobs of ``cluster``, whose inventory is in ``directory``.

    Raises InputError with all errors of the file. A job that is impossible on a cluster of this ``kind`` is one of
    them.
    """
    return read_for(directory, cluster, kind, needed=())[0]


def read_for(directory: Path, cluster: str, kind: str, needed: Collection[str]) -> tuple[Jobs, dict[str, InputError]]:
    """Return the valid jobs, and the error of each other one; with no ``needed`` job, all are needed.

    Raises InputError with all errors of the file if one of them is in a needed job, or outside the jobs.
    """
    path = find(directory) or directory / FILE
    try:
        content = text.read(path)
    except FileNotFoundError:
        raise InputError(
            f"cluster {cluster} has no jobs: there is no {path}",
            hint=f"{_EXAMPLE} is an example",
        ) from None
    except OSError as e:
        raise InputError(f"{path} cannot be read: {e.strerror}") from e
    plain = _load(path, content)
    if not isinstance(plain, dict):
        raise InputError(f"{path}: is not a map with jobs", hint=f"{_EXAMPLE} is an example")
    if isinstance(plain.get("jobs"), dict) and len(plain["jobs"]) > MAX_JOBS:
        raise text.over_limit(path, f"has more than {MAX_JOBS} jobs")
    values, broken = _without_nulls(plain), {}
    try:
        found = Jobs.model_validate(values, context={"kind": kind})
    except ValidationError as e:
        errors = e.errors(include_url=False)
        tree = safe_yaml.load_with(YAML(pure=True), path, content)
        names = dict.fromkeys(map(_job_of, errors))
        if not needed or not names.keys().isdisjoint({"", *needed}):
            raise _as_error(path, tree, errors) from e
        for name in names:
            broken[name] = _as_error(path, tree, [error for error in errors if _job_of(error) == name])
        values["jobs"] = {name: job for name, job in values["jobs"].items() if name not in broken}
        try:
            found = Jobs.model_validate(values, context={"kind": kind})
        except ValidationError as rest:
            # The names of the jobs are checked only once all jobs are valid.
            raise _as_error(path, tree, rest.errors(include_url=False)) from rest
    if found.cluster not in {None, cluster}:
        raise InputError(
            f"{path}: cluster: these are the jobs of {found.cluster}, and the inventory beside them is {cluster}'s",
            hint="if the file was copied, check its jobs, then change 'cluster' in it",
        )
    return found, broken


def _job_of(error: ErrorDetails) -> str:
    """Return the name of the job that has ``error``; empty if it is elsewhere in the file."""
    match error["loc"]:
        case ("jobs", str(name), *_):
            return name
    return ""


def _as_error(path: Path, tree: Any, errors: list[ErrorDetails]) -> InputError:  # noqa: ANN401 - ruamel's trees are untyped
    lines = [_message(path, tree, error) for error in errors]
    return InputError("\n".join(dict.fromkeys(lines)), hint=_suggestion(errors))


def read_valid_part(directory: Path, job: str) -> Jobs:
    """Return the directory of the metrics, the targets, and ``job``, as far as they are valid in a file that is not."""
    valid: dict[str, Any] = {}
    with suppress(InputError, OSError, AttributeError):
        path = find(directory) or directory / FILE
        plain = _without_nulls(_load(path, text.read(path)))
        parts = [(key, plain.get(key)) for key in ("metrics", "notify")]
        whole = plain.get("jobs", {}).get(job)
        # A job with a mistake keeps its own targets.
        if isinstance(whole, dict) and "notify" in whole:
            parts.append(("jobs", {job: {**_PLACEHOLDER_JOB, "notify": whole["notify"]}}))
        for key, value in [*parts, ("jobs", {job: whole})]:
            with suppress(ValidationError):
                Jobs.model_validate({key: value})
                valid[key] = value
    return Jobs.model_validate(valid)


def _load(path: Path, content: str) -> Any:  # noqa: ANN401 - any YAML value
    class Constructor(SafeConstructor):
        def flatten_mapping(self, node: Any) -> None:  # noqa: ANN401 - ruamel's nodes are untyped
            # ruamel calls this again for a map that is merged into another one.
            if node.merge is None:
                _must_be_unique(path, [key for key, _ in node.value if isinstance(key, ScalarNode)])
                node.value = [(key, _as_typed(key, value)) for key, value in node.value]
            super().flatten_mapping(node)

    loader = YAML(typ="safe", pure=True)
    loader.Constructor = Constructor
    try:
        return safe_yaml.load_with(loader, path, content)
    except InputError as e:
        if bare := _UNQUOTED_SCHEDULE.search(content):
            e.hint = f'YAML needs quotes around a text that begins with @ or *, like schedule: "{bare[1]}"'
        raise


def _must_be_unique(path: Path, keys: list[ScalarNode]) -> None:
    """Refuse a repeated key. ruamel accepts one beside a merge key, and its message has values that may be secret."""
    seen = set()
    for key in keys:
        if key.value in seen:
            raise InputError(
                f"{path}:{key.start_mark.line + 1}: {key.value} is defined twice", hint="rename or remove one"
            )
        seen.add(key.value)


def _as_typed(key: Any, value: Any) -> Any:  # noqa: ANN401 - ruamel's nodes are untyped
    """Return a number as text if YAML would change its meaning: it drops the + of a size, for example."""
    is_size = key.value in _SIZES and str(value.tag).endswith((":int", ":float"))
    if is_size or safe_yaml.misread_as(value):
        return ScalarNode("tag:yaml.org,2002:str", value.value, value.start_mark, value.end_mark)
    return value


def _without_nulls(node: Any, name: str = "") -> Any:  # noqa: ANN401 - any YAML value
    """Return ``node`` without the keys that have no value: they are not set, except those in ``_EMPTY``."""
    if isinstance(node, dict):
        kept = {key: empty for key, empty in _EMPTY.get(str(node.get("do", name)), {}).items() if key in node}
        return kept | {key: _without_nulls(value, key) for key, value in node.items() if value is not None}
    return [_without_nulls(each) for each in node] if isinstance(node, list) else node


def _message(path: Path, tree: Any, error: ErrorDetails) -> str:  # noqa: ANN401 - ruamel's trees are untyped
    where, line = _place(tree, error)
    value, kind = error["input"], error["type"]
    message = message_of(error)
    if kind == "extra_forbidden":
        replacement = _REPLACED_KEYS.get(str(error["loc"][-1]))
        message = f"there is no such key: {replacement}" if replacement else "there is no such key"
    elif kind == "missing":
        message = "is missing"
    # The value may be the secret itself, so do not print it.
    shown = kind not in {"missing", "extra_forbidden"} and not isinstance(value, dict | list)
    keys = [part for part in error["loc"] if isinstance(part, str)]
    shown &= _COMMANDS.isdisjoint(keys[-1:])
    given = f" (given: {value!r:.300})" if shown and "secret" not in message else ""
    return f"{path}:{line}: {where}: {message}{given}" if where else f"{path}: {message}{given}"


def _place(tree: Any, error: ErrorDetails) -> tuple[str, int]:  # noqa: ANN401 - as above
    """Return the path and the line of an error in the file. The path has no parts that exist only in the model."""
    node, line, path = tree, 1, ""
    loc = error["loc"]
    for number, part in enumerate(loc):
        inside = (isinstance(node, dict) and part in node) or (
            isinstance(node, list) and isinstance(part, int) and part < len(node)
        )
        if not inside:
            if error["type"] == "missing" and number == len(loc) - 1:
                path = _with_part(path, part)
            continue
        place = node.lc.data[part] if part in (node.lc.data or {}) else None
        line = place[0] + 1 if place else line
        path = _with_part(path, part)
        node = node[part]
    return path, line


def _with_part(path: str, part: int | str) -> str:
    """Return a path like ``jobs.up.notify`` with one more key, or with the index of a list."""
    if isinstance(part, int):
        return f"{path}[{part}]"
    return f"{path}.{part}" if path else part


def _suggestion(errors: list[ErrorDetails]) -> str:
    """Return a hint with the known key or action that is closest to an unknown one, or with the place of a key."""
    for error in errors:
        if error["type"] == "extra_forbidden" and error["loc"][-1] not in _REPLACED_KEYS:
            wrong, known = str(error["loc"][-1]), list(_model_at(error["loc"][:-1]).model_fields)
        elif error["type"] == "union_tag_invalid":
            wrong, known = str(error["ctx"]["tag"]), list(actions.ACTIONS)
        else:
            continue
        if near := difflib.get_close_matches(wrong, known, n=1):
            return f"did you mean {near[0]}?"
        if places := [place for place, keys in _PLACES.items() if wrong in keys.model_fields]:
            return f"{wrong} is a key of {' and of '.join(places)}"
    return f"{assets.page('reference/jobs.md')} explains every key"


def _model_at(location: tuple[int | str, ...]) -> type[BaseModel]:
    """Return the model of the mapping at pydantic's ``location``."""
    match location:
        case ():
            return Jobs
        case ("jobs", _):
            return model.Job
        case (*_, "action", do):
            return actions.ACTIONS[str(do)]
    return (_PLACES | _OF_TARGETS)[str(location[-1])]
