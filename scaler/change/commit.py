"""Commit what a run has changed in the inventory."""

from __future__ import annotations

import re
import shlex
from contextlib import suppress
from typing import TYPE_CHECKING, NamedTuple
lazy from collections.abc import Iterator

import yaml

from scaler.applied.working_copy import read_text
from scaler.clients.local import vault
from scaler.clients.local.git import FileHistory, WorkTree
from scaler.clients.local.process import ProcessError
from scaler.errors import InputError, ScalerError
from scaler.inventory import api_endpoint, fenced
from scaler.inventory.sources import Sources, files_of
from scaler.model.findings import Finding, as_error, refuse
from scaler.model.plans.known_steps import step_matches
from scaler.model.plans.plan import CombinedPlan
from scaler.model.plans.step import Tag
from scaler.model.redaction.forms import is_password_name, passwords_in_file, passwords_of_logins
from scaler.model.redaction.variables import leaves
from scaler.model.summaries import host_list, shown
from scaler.nodes import node_variables

if TYPE_CHECKING:
    from collections.abc import Collection, Mapping, Sequence
    from pathlib import Path

    from scaler.engine.events import Event
    from scaler.model.inventory import Cluster
    from scaler.model.plans.plan import Plan


_NO_SECRETS = {"", "!vault", "!unsafe", "true", "false", "null", "~"}


class InventoryEdits(NamedTuple):
    """The ``files`` that one kind of change edits beside the lists of hosts, and the ``subject`` of its commit."""

    files: Sequence[Path] = ()
    subject: str = ""
    # The reason for each file that the change uses, and that is never committed.
    left_out: Mapping[Path, str] = {}


def _declared_edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the edits that the change of ``plan`` declares; most changes have none."""
    if plan.kind.inventory_edits is None:
        files: list[Path] = []
        for part in plan.rounds if isinstance(plan, CombinedPlan) else ():
            files += _declared_edits(cluster, part).files
        return InventoryEdits(files)
    list_edits = plan.kind.inventory_edits()
    edits: InventoryEdits = list_edits(cluster, plan)
    return edits


def _common_files(cluster: Cluster, plan: Plan) -> list[Path]:
    """Return the files that list hosts or get variables, and those with api_endpoint if ``plan`` may change that."""
    files = [*files_of(cluster.hosts_file), fenced.path_of(cluster), *node_variables.files_to_write(cluster)]
    if cluster.settings.installer_inventory:
        files.append(cluster.settings.installer_inventory)
    if plan.rolls_back or any(move.setting == "api_endpoint" for move in plan.endpoint_moves):
        with suppress(InputError):
            files += api_endpoint.files_with_variable(cluster)
    if isinstance(plan, CombinedPlan) and plan.adds_to:
        # The rounds around a join remove its obstacles, and then their entries.
        files += [each.path for each in Sources(cluster.hosts_file, cluster.directory).definitions("refused_commands")]
    return files


class Committer:
    """An observer that learns which hosts a run of ``plan`` writes into the inventory, to name them in the commit.

    Raises InputError if the inventory cannot be committed, and PreflightError if the commit would add a secret to git.
    Never commits a kubeconfig or a key.
    """

    def __init__(self, cluster: Cluster, plan: Plan) -> None:
        self._cluster = cluster
        self._plan = plan
        self._tree = WorkTree(cluster.hosts_file.resolve())
        self._edits = _declared_edits(cluster, plan)
        paths = [*_common_files(cluster, plan), *self._edits.files]
        distinct_files = dict.fromkeys(path.resolve() for path in paths if path.is_file())
        self._left_out = {path.resolve(): reason for path, reason in self._edits.left_out.items()}
        self._files = self._tree.tracked(file for file in distinct_files if file not in self._left_out)
        for path in self._edits.files:
            if path.resolve() not in self._files:
                self._left_out.setdefault(path.resolve(), "git does not track it")
        refuse(self._find_leaks())
        self._run = ""
        # The keys are phrases of the commit's subject, such as "add {hosts} to workers".
        self._hosts_by_phrase: dict[str, list[str]] = {}

    def warnings(self) -> list[Finding]:
        """Return a finding for each file with changes from before the run."""
        found = [
            Finding.note("commit-includes-edits", "--commit includes its uncommitted changes", subject=str(file))
            for file in self._tree.changed(self._files)
        ]
        for file in self._tree.changed_or_new(self._left_out):
            message = f"{file} is not committed: {self._left_out[file]}"
            fix = "if it has no secret, commit it by hand; otherwise encrypt it, or add it to .gitignore"
            found.append(Finding.action("file-not-committed", message, fix=fix))
        return found

    def _find_leaks(self) -> list[Finding]:
        """Return a finding for each file to commit that has a plain secret, which its last commit lacks."""
        leaks = []
        for file in self._tree.changed(self._files):
            text = read_text(file)
            secrets = find_plain_secrets(text)
            if secrets and (new := secrets - find_plain_secrets(FileHistory(file).text_at("HEAD"))):
                leak = Finding.loss(
                    "secret-in-commit",
                    f"--commit would put a new password, token or key into git as plain text{_place(text, new)}",
                    fix="encrypt it with ansible-vault encrypt_string, or leave --commit out",
                    subject=str(file),
                )
                leaks.append(leak)
        return leaks

    def on_event(self, event: Event) -> None:
        """Record the hosts whose groups were written."""
        self._run = event.run
        if event.kind != "step-done" or not event.hosts:
            return
        if step_matches(event.step, Tag.ADDS_TO_INVENTORY):
            phrase = "add {hosts} to " + self._plan.adds_to
        elif step_matches(event.step, Tag.REMOVES_FROM_INVENTORY):
            phrase = "remove {hosts} from " + self._plan.removes_from
        else:
            return
        self._hosts_by_phrase.setdefault(phrase, []).extend(event.hosts)

    def commit(self) -> str:
        """Commit the files if they have changed, and return the ID of the commit; empty if there is none."""
        subject = f"{self._cluster.name}: {self._describe_changes()}"
        message = f"{subject}\n\nScaler-Run: {self._run}\n" if self._run else subject
        try:
            # A file may have been edited during the run.
            if leaks := self._find_leaks():
                error = as_error(leaks, ScalerError)
                error.message = f"the inventory was changed, but not committed: {error.message}"
                raise error
            changed = self._tree.changed(self._files)
            # The first restore creates this file. Other checkouts need it, and it has no secret.
            fenced_file = fenced.path_of(self._cluster).resolve()
            if fenced_file not in self._files:
                new_files = self._tree.changed_or_new([fenced_file])
                self._tree.track(new_files)
                changed += new_files
            return self._tree.commit(changed, message, fallback_email="scaler@localhost") if changed else ""
        except ProcessError as e:
            raise self._commit_error(e, subject) from e

    def _describe_changes(self) -> str:
        """Return the run's changes for the commit's subject, such as "add n1, n2 to workers"."""
        if self._edits.subject:
            return self._edits.subject
        phrases = []
        for phrase, names in self._hosts_by_phrase.items():
            phrases.append(phrase.format(hosts=shown(host_list(names))))
        return ", ".join(phrases) or "update the inventory"

    def _commit_error(self, failure: ProcessError, subject: str) -> ScalerError:
        """Return the error for a ``failure`` of git, with the command that commits by hand."""
        reason = failure.message
        if failure.completed:
            reason = failure.completed.err.strip() or failure.completed.out.strip() or reason
        by_hand = shlex.join(["git", "-C", str(self._tree.root), "commit", "-m", subject, *map(str, self._files)])
        return ScalerError(
            f"the inventory was changed, but not committed: {reason}", hint=f"correct that, then commit it: {by_hand}"
        )


def _place(text: str, secrets: Collection[str]) -> str:
    """Return the first line of ``text`` with one of ``secrets``, for a message; empty for one that spans lines."""
    for number, line in enumerate(text.splitlines(), 1):
        if any(secret in line for secret in secrets):
            return f" (line {number})"
    return ""


def find_plain_secrets(text: str) -> set[str]:
    """Return the secrets in ``text``, also in its comments; without values of Ansible Vault, lookups and switches."""
    unquoted = re.sub(r"[\"'\n]", " ", text)
    found = {*passwords_in_file(text), *passwords_of_logins(unquoted), *_named_values(text)}
    return {secret for secret in found - _NO_SECRETS if not secret.lstrip("\"'").startswith(("{{", vault.HEADER))}


def _named_values(text: str) -> Iterator[str]:
    """Yield the whole value of each key and option that names a secret; it may have blanks or span lines."""
    variables = None
    with suppress(yaml.YAMLError):
        variables = yaml.load(text, Loader=yaml.BaseLoader)  # noqa: S506 - it reads all values as text
    for leaf in leaves(variables) if isinstance(variables, dict) else ():
        name, value = leaf.whole
        if is_password_name(name):
            yield value
