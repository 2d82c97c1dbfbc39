"""Check that a containerd which the site uses keeps its images and containers when it gets the cluster's files."""

from __future__ import annotations

import json
import posixpath
import tomllib
from contextlib import suppress
from fnmatch import fnmatchcase
from typing import TYPE_CHECKING, Any, NamedTuple

from scaler.host.read.node.containerd import UNIT, parse_flags
from scaler.model import containerd_config
from scaler.model.containerd_config import ADDRESS, PATH, ROOT, STATE, KeyPath
from scaler.model.findings import Finding
from scaler.preflight import Check, NewHost

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.model.facts import ContainerdFacts
    from scaler.model.worker_model import WorkerModel

_FLAGS = {"root": ROOT, "state": STATE, "address": ADDRESS}


class _Planned(NamedTuple):
    """The ``flags`` of the unit that the host gets, or None if it keeps its own; ``configs`` in the order of import."""

    flags: dict[str, str] | None
    path: str
    configs: list[dict[str, Any]]

    @property
    def imports(self) -> list[str]:
        """Return the patterns of the files that the configuration imports."""
        return _imports(self.path, self.configs[0]) if self.configs else []


def request(variables: Mapping[str, Any], model: WorkerModel | None) -> dict[str, list[str]]:
    """Return the paths and the imports of the new configuration, for the host to read."""
    planned = _planned(variables, model)
    places = _settings(planned.configs, planned.flags or {})
    return {"paths": [places[key] for key in _FLAGS.values()], "imports": planned.imports}


def _planned(variables: Mapping[str, Any], model: WorkerModel | None) -> _Planned:
    if model is None:
        return _Planned({}, PATH, [variables.get("containerd_config") or {}])
    commands = model.parsed_unit(UNIT).values("ExecStart")
    flags = parse_flags(commands[-1].split()) if commands else None
    path = (flags or {}).get("config", PATH)
    configs = _parse([model.texts[path]] if path in model.texts else [])
    for pattern in _imports(path, configs[0]) if configs else ():
        configs += _parse(text for name, text in sorted(model.texts.items()) if fnmatchcase(name, pattern))
    return _Planned(flags, path, configs)


def _imports(path: str, config: Mapping[str, Any]) -> list[str]:
    return [posixpath.join(posixpath.dirname(path), str(pattern)) for pattern in config.get("imports") or ()]


def _parse(texts: Iterable[str]) -> list[dict[str, Any]]:
    configs = []
    for text in texts:
        with suppress(tomllib.TOMLDecodeError):
            configs.append(tomllib.loads(text))
    return configs


def _settings(configs: Iterable[Mapping[str, Any]], flags: Mapping[str, str]) -> dict[KeyPath, str]:
    overridden = {key: flags[flag] for flag, key in _FLAGS.items() if flag in flags}
    return containerd_config.storage_settings(*configs) | overridden


def _future_settings(subject: NewHost, found: ContainerdFacts) -> dict[KeyPath, str]:
    planned = _planned(subject.variables, subject.model)
    is_packaged = subject.model is None and subject.cluster.settings.runtime_source == "distribution"
    flags = found.flags if is_packaged or planned.flags is None else planned.flags
    path = flags.get("config", PATH)
    if planned.configs and path == planned.path:
        configs = [planned.configs[0], *_parse(found.imported), *planned.configs[1:]]
    else:
        # The host keeps its own file.
        configs = _parse(found.configs if path == found.flags.get("config", PATH) else [])
    return _settings(configs, flags)


def _check(subject: NewHost) -> Iterator[Finding]:
    """Check that a containerd which is already in use keeps its images and containers with its new configuration."""
    found = subject.facts.containerd_in_place
    if subject.ours or found is None or not (found.has_images or found.has_containers):
        return
    present = _settings(_parse(found.configs), found.flags)
    future = _future_settings(subject, found)
    for key, old in present.items():
        new = future.get(key, "")
        is_same = found.identities.get(old, old) == found.identities.get(new, new)
        # Only containers that run depend on these.
        is_unused = key in {STATE, ADDRESS} and not found.has_containers
        if not (is_same or is_unused):
            yield Finding.unmet(
                "containerd-in-use",
                f"its containerd is in use, and would lose its containers or images: "
                f"{containerd_config.dotted(key)} would change from {old} to {new or 'none'}",
                fix=_remedy(subject, key, old, new),
            )


def _remedy(subject: NewHost, key: KeyPath, old: str, new: str) -> str:
    name = containerd_config.dotted(key)
    if key in {STATE, ADDRESS} or not subject.gets_own_files:
        return f"stop its containers, give its containerd the {name} {new or 'of the other nodes'}, and restart it"
    nested: Any = old
    for part in reversed(key):
        nested = {part: nested}
    return f"set containerd_config.{name} for this host in the inventory: containerd_config: {json.dumps(nested)}"


CHECKS = [Check("containerd", _check, of_nodes=True)]
