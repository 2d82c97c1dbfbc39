"""Write the first inventory of a cluster."""

from __future__ import annotations

import json
import re
import shlex
from importlib.resources import files
from pathlib import Path
from typing import TYPE_CHECKING, NamedTuple

import jinja2

from scaler import assets
from scaler.app.inventories import directory_of
from scaler.errors import InputError
from scaler.gateways import inventory
from scaler.gateways.files import new_directory, write_atomically
from scaler.gateways.places import roots
from scaler.model.endpoints import join_host_port
from scaler.model.inventory import Settings

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping

    from scaler.app.inventory.existing import Existing

# The first letters of hosts that are given without a name.
LETTERS = {"masters": "m", "etcd": "e", "loadbalancers": "lb", "workers": "w", "standby": "w"}
_FILES = ("pki_dir", "admin_kubeconfig", "binaries_manifest", "known_hosts")
_NETWORKS = {"pod_cidr": "10.244.0.0/16", "service_cidr": "10.96.0.0/16", "cluster_dns": "10.96.0.10"}
_GIT_IGNORE = "# These hold the cluster's keys.\npki/\nadmin.kubeconfig\n"


class Draft(NamedTuple):
    """What is known of the new inventory: the addresses of its hosts by group and name, and its variables."""

    groups: Mapping[str, Mapping[str, str]]
    variables: Mapping[str, object]
    kubeconfig: str = ""

    def with_variables(self, more: Mapping[str, object]) -> Draft:
        """Return the draft with ``more`` variables."""
        return self._replace(variables={**self.variables, **more})

    @property
    def missing(self) -> tuple[str, ...]:
        """Return the required variables that are not known."""
        required = {name for name, field in Settings.model_fields.items() if field.is_required()}
        return tuple(sorted(required - {"cluster_name", *_FILES} - self.variables.keys()))


def of_new_cluster(given: Mapping[str, Mapping[str, str]], variables: Mapping[str, object]) -> Draft:
    """Return the inventory of a cluster that scaler init creates: its first master, and all other nodes on standby."""
    masters, etcd = (list(given.get(group, {}).items()) for group in ("masters", "etcd"))
    if not masters:
        raise InputError("a cluster has one master at least", hint="like --masters m1=192.0.2.11")
    others = (*masters[1:], *etcd[1:], *given.get("workers", {}).items(), *given.get("standby", {}).items())
    groups = {
        "masters": dict(masters[:1]),
        "etcd": dict(etcd[:1] or masters[:1]),
        "loadbalancers": dict(given.get("loadbalancers", {})),
        "standby": dict(others),
    }
    return Draft(groups, {**_NETWORKS, "api_endpoint": _endpoint(groups), **variables})


def of_existing_cluster(
    given: Mapping[str, Mapping[str, str]], known: Existing, variables: Mapping[str, object]
) -> Draft:
    """Return the inventory of a running cluster; groups that are ``given`` replace those that the API reports."""
    masters = given.get("masters") or known.masters
    groups = {
        **given,
        "masters": masters,
        "etcd": given.get("etcd") or masters,
        "workers": given.get("workers") or known.workers,
    }
    return Draft(groups, {"api_endpoint": _endpoint(groups), **known.variables, **variables}, known.kubeconfig)


def next_steps(draft: Draft, given: Mapping[str, Mapping[str, str]], name: str) -> Iterator[str]:
    """Yield the commands of the first day, in their order."""
    option = f"--cluster {shlex.quote(name)}"
    if draft.kubeconfig:
        yield from (
            f"trust --known-hosts ~/.ssh/known_hosts {option}",
            f"inventory digests {option}",
            f"status {option}",
        )
        return
    yield from (f"trust {option}", f"inventory digests {option}", f"init {option}")
    if masters := list(given["masters"])[1:]:
        yield f"add-master {' '.join(masters)} {option}"
    if workers := given.get("workers"):
        yield f"add-node {' '.join(workers)} {option}"


def _endpoint(groups: Mapping[str, Mapping[str, str]]) -> str:
    address = next(iter({**groups.get("loadbalancers", {}), **groups["masters"]}.values()))
    return join_host_port(address, 6443)


def hosts(given: Mapping[str, Iterable[str]]) -> dict[str, dict[str, str]]:
    """Return the hosts of each group, which are written as NAME=ADDRESS or ADDRESS, separated by commas."""
    words = {group: [word.strip() for each in texts for word in each.split(",")] for group, texts in given.items()}
    taken = {word.partition("=")[0] for each in words.values() for word in each if "=" in word}
    found = dict[str, dict[str, str]]()
    for group, each in words.items():
        if not any(each):
            continue
        found[group] = {}
        for word in filter(None, each):
            name, equals, address = word.partition("=")
            if not equals:
                name, address = _free(LETTERS[group], taken), word
                taken.add(name)
            if name in found[group]:
                raise InputError(f"--{group} {word}: there are two hosts called {name}")
            found[group][name] = address
    return found


def _free(letters: str, taken: set[str]) -> str:
    return next(name for number in range(1, len(taken) + 2) if (name := f"{letters}{number}") not in taken)


def place(name: str) -> Path:
    """Return the directory for the inventory of cluster ``name``; refuse one that exists.

    It is where --cluster NAME finds it: in the first directory of $SCALER_INVENTORIES, or in ./inventories.
    """
    try:
        existing: Path | None = directory_of(name)
    except InputError:
        existing = None
    directory = (Path(name) if "/" in name else roots()[0] / name).absolute()
    if existing or (directory.exists() and (not directory.is_dir() or any(directory.iterdir()))):
        raise InputError(
            f"{existing or directory} exists already: it is left as it is",
            hint=f"see it with: scaler inventory show --cluster {shlex.quote(name)}; or choose another name",
        )
    return directory


def write(directory: Path, draft: Draft) -> None:
    """Write the inventory, read it as every command does, and only then give it its name."""
    if draft.missing:
        options = " ".join(f"--set {each}=…" for each in draft.missing)
        raise InputError(f"the API does not report {', '.join(draft.missing)}", hint=f"add {options}")
    texts = _files(directory, draft)
    with new_directory(directory) as fresh:
        for name, text in texts.items():
            write_atomically(fresh / name, text.encode(), mode=0o600 if name == "admin.kubeconfig" else 0o644)
        try:
            inventory.read(fresh)
        except InputError as e:
            raise InputError(e.message.replace(f"{fresh}/", ""), hint=e.hint or "nothing was written") from e


def _files(directory: Path, draft: Draft) -> dict[str, str]:
    known = dict[str, str]()

    def lines(group: Mapping[str, str]) -> str:
        """Return the hosts of a group; a host's variables are written once, where it comes first."""
        rows = [
            f"        {name}:" if name in known else f"        {name}: {{ansible_host: {_text(address)}}}"
            for name, address in group.items()
        ]
        known.update(group)
        return "\n".join(["      hosts:", *rows]) if rows else "      hosts: {}"

    template = files("scaler.app.inventory").joinpath("hosts.yml.j2").read_text(encoding="utf-8")
    groups = {group: draft.groups.get(group, {}) for group in LETTERS}
    text = jinja2.Template(template, undefined=jinja2.StrictUndefined, keep_trailing_newline=True).render(
        name=directory.name, hosts=lines, **groups
    )
    variables = (assets.INVENTORIES / "example" / "group_vars" / "all.yml").read_text(encoding="utf-8")
    variables = variables.replace("inventories/example/", f"{directory}/")
    for name, value in {"cluster_name": directory.name, **draft.variables}.items():
        variables = _with(variables, name, value)
    found = {"hosts.yml": text, "group_vars/all.yml": variables, ".gitignore": _GIT_IGNORE}
    return {**found, "admin.kubeconfig": draft.kubeconfig} if draft.kubeconfig else found


def _text(address: str) -> str:
    return address if re.fullmatch(r"[0-9]+(\.[0-9]+){3}", address) else json.dumps(address)


def _with(text: str, name: str, value: object) -> str:
    """Set a variable in the example, which has each with its explanation: set, or as a comment."""
    line = f"{name}: {json.dumps(value, ensure_ascii=False)}"  # JSON is YAML
    changed, count = re.subn(rf"^(# )?{re.escape(name)}:.*$", lambda _: line, text, count=1, flags=re.MULTILINE)
    if not count:
        raise InputError(f"unknown variable {name}", hint="inventories/example/group_vars/all.yml explains all of them")
    return changed
