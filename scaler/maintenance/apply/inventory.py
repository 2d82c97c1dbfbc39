"""Check that an inventory can be applied, compare it with the cluster, and name its files for --commit."""

from __future__ import annotations

import re
from contextlib import suppress
from itertools import pairwise
from typing import TYPE_CHECKING

import yaml

from scaler.app import addresses, returned_hosts
from scaler.app.applied.values import read_text
from scaler.app.inventory import running
from scaler.app.runs.commit import InventoryEdits
from scaler.drivers import lb
from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.errors import InputError, ScalerError
from scaler.gateways.inventory import node_inputs
from scaler.gateways.inventory.sources import OWN_FILE
from scaler.gateways.local.git import FileHistory
from scaler.maintenance.apply.differences import HostDifferences
from scaler.model.redaction.forms import is_password_name, passwords_in_file, passwords_of_logins
from scaler.steps.load_balancers.backends import read_backends

if TYPE_CHECKING:
    from collections.abc import Iterator
    from pathlib import Path

    from scaler.app.change import ChangeReport
    from scaler.app.session import Session
    from scaler.model.inventory import Cluster
    from scaler.plan.plan import Plan

_NO_PASSWORDS = {"!vault", "true", "false", "null"}


def must_have_cluster(cluster: Cluster) -> None:
    """Raise InputError if the cluster has not been created yet; nothing is contacted."""
    kubeconfig = cluster.settings.admin_kubeconfig
    if not kubeconfig.exists() and not cluster.settings.adopted:
        raise InputError(
            f"cluster {cluster.name} does not seem to exist yet: there is no {kubeconfig}",
            hint="if it exists, copy that file from another administrator; otherwise create it first: scaler init",
        )
    for run in history.unfinished(history.runs(cluster.name)):
        if run.plan and run.plan.creates_cluster:
            raise InputError(f"run {run.name} has not finished creating the cluster", hint="finish it: scaler init")


def read_differences(session: Session, report: ChangeReport) -> HostDifferences:
    """Compare the inventory's groups with the hosts that run, and give these to the session."""
    session.use(session.cluster.listed or session.cluster)
    session.require_local_files()
    addresses.must_be_known(session.cluster.control_plane.values())
    report.say(f"comparing cluster {session.name} with its inventory")
    found = running.inspect(session)
    for name in found.stopped_balancers:
        program = lb.own_program(found.cluster.settings)
        report.warn(f"{name}: {program} is stopped; unless it gets new settings, run there: systemctl start {program}")
    found.stale_balancers.extend(_find_stale_workers(session, found.cluster))
    returned = returned_hosts.among(session.for_next_plan(found.cluster), found.cluster.hosts().values())
    session.use(found.cluster)
    return HostDifferences(found, returned)


def _find_stale_workers(session: Session, cluster: Cluster) -> list[str]:
    """Return the workers whose local load balancer has missed a change of the masters, unless a run is unfinished."""
    if cluster.settings.loadbalancer != "local" or cluster.settings.adopted:
        return []
    if open_runs_by_host(history.runs(cluster.name)):
        return []
    masters = {master.address for master in cluster.masters}
    stale = []
    # The comparison of settings names the workers that cannot be read.
    with suppress(ScalerError):
        context = session.for_next_plan(cluster).context_for_planning("add-master")
        for name, backends in read_backends(context).items():
            if {backend.address for backend in backends} != masters:
                stale.append(name)
    return stale


def edits(cluster: Cluster, plan: Plan) -> InventoryEdits:
    """Return the files with variables, which the operator has edited, and the files that must not be committed."""
    del plan
    directory = cluster.directory
    settings = cluster.settings
    named = (*node_inputs.local_files(cluster), *settings.kube_apiserver_files.values(), *settings.etcd_files.values())
    left_out = dict.fromkeys(named, "a file that a variable names may have a key or a password")
    paths = [directory / OWN_FILE, *directory.glob("group_vars/**/*"), *directory.glob("host_vars/**/*")]
    files = [path for path in paths if path.is_file()]
    git = FileHistory(cluster.hosts_file)
    for file in (cluster.hosts_file, *files):
        if _adds_password(file, git):
            left_out[file] = "it has a new password as plain text; encrypt that with ansible-vault encrypt_string"
    return InventoryEdits(files, subject="apply the inventory", left_out=left_out)


def _adds_password(file: Path, git: FileHistory) -> bool:
    """Return whether ``file`` is tracked, and has a plain password that its last commit lacks."""
    passwords = _plain_passwords(read_text(file))
    if not passwords or file.resolve() not in git.tracked_files():
        return False
    return not passwords <= _plain_passwords(git.text_at("HEAD", file.resolve()))


def _plain_passwords(text: str) -> set[str]:
    """Return the passwords in ``text``, without values of Ansible Vault, lookups and switches."""
    unquoted = re.sub(r"[\"'\n]", " ", text)
    found = {*passwords_in_file(text), *passwords_of_logins(unquoted), *_yaml_passwords(text)}
    return {password for password in found - _NO_PASSWORDS if "{{" not in password}


def _yaml_passwords(text: str) -> Iterator[str]:
    """Yield the whole value of each key that names a password, which may have blanks or span lines."""
    name = ""
    with suppress(yaml.YAMLError):
        for previous, token in pairwise(yaml.scan(text)):
            if not isinstance(token, yaml.ScalarToken):
                continue
            if isinstance(previous, yaml.KeyToken):
                name = token.value
            elif isinstance(previous, yaml.ValueToken | yaml.AnchorToken) and token.value and is_password_name(name):
                yield token.value
