"""Turn the files of a host, or a single file, into components with settings."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

from scaler.clients.probes.components import config_files, unit_files
from scaler.clients.probes.components.model import Component, Location, Setting, Text
from scaler.clients.probes.components.unit_files import Word
from scaler.model.versions import facts

if TYPE_CHECKING:
    from collections.abc import Mapping, Sequence

    from scaler.clients.probes.components.model import ConfigFile

NAMES = (
    "kube-apiserver",
    "kube-controller-manager",
    "kube-scheduler",
    "kubelet",
    "kube-proxy",
    "etcd",
    "containerd",
)


def of_unit(
    name: str,
    unit: Sequence[Text],
    *,
    environment: Mapping[str, str],
    configs: Mapping[str, str],
    argv: Sequence[str] = (),
    version: str = "",
    running: str = "",
) -> Component:
    """Build a component from the files of its ``unit``, or from its process's ``argv`` if they have no command."""
    command = unit_files.resolve_command(unit, environment)
    words = command.words
    if words:
        place = Location(file=words[0].place.file, line=words[0].place.line)
    else:
        place = Location(file=unit[0].path if unit else f"the running {name}")
        words = tuple(Word(word, place) for word in argv)
    flags = unit_files.flags(unit_files.program(words)[1], single_dash=name == "etcd")
    variables = [
        Setting(name=key[5:].lower().replace("_", "-"), value=word.text, source="variable", place=word.place)
        for key, word in command.environment.items()
        if name == "etcd" and key.startswith("ETCD_")
    ]
    config_paths = {flag.value for flag in (*flags, *variables) if flag.name in {"config", "config-file"}}
    paths = [path for path in configs if path in config_paths or (name == "containerd" and not config_paths)]
    return Component(
        name=name,
        version=version,
        running=running,
        place=place,
        flags=(*flags, *variables),
        files=tuple(_config(name, path, configs[path]) for path in paths),
    )


def of_file(file: Text, name: str = "") -> Component | None:
    """Build a component from a single file: a unit, an environment file with flags, or a configuration file.

    Returns None if neither the file nor ``name`` identifies the component.
    """
    if re.search(r"^\s*\[(Service|Unit)\]", file.text, re.MULTILINE):
        command = unit_files.resolve_command([file], {})
        path, _ = unit_files.program(command.words)
        name = name or _component_name(path.rpartition("/")[2])
        return of_unit(name, [file], environment={}, configs={}) if name else None
    if name == "containerd" or (not name and re.search(r"io\.containerd\.", file.text)):
        return of_unit("containerd", [file], environment={}, configs={file.path: file.text})
    config = config_files.read_yaml(file.path, file.text)
    if config.kind or (name and not re.search(r"(^|[\s\"'])--\w", file.text)):
        name = name or next((k.component for kind, k in facts().kinds.items() if kind == config.kind), "")
        return Component(name=name, place=config.place, files=(config,)) if name else None
    if not name:
        return None
    lines = enumerate(file.text.splitlines(), 1)
    words = [
        Word(word, Location(file=file.path, line=number))
        for number, line in lines
        if not line.lstrip().startswith("#")
        for word in re.findall(r"--[^\s\"'\\]+", line)
    ]
    return Component(
        name=name, place=Location(file=file.path), flags=unit_files.flags(words, single_dash=name == "etcd")
    )


def _component_name(name: str) -> str:
    return name if name in NAMES else ""


def _config(name: str, path: str, text: str) -> ConfigFile:
    return config_files.read_containerd(path, text) if name == "containerd" else config_files.read_yaml(path, text)
