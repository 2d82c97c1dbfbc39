"""Write the first inventory of a managed cluster."""

from __future__ import annotations

import re
import shlex
from typing import TYPE_CHECKING

from pydantic import ValidationError

from scaler import assets
from scaler.clients.local import git_ignore
from scaler.clients.local.cloud_variables import VARIABLES
from scaler.clients.local.files import new_directory, write_atomically
from scaler.errors import InputError
from scaler.model.base import input_error
from scaler.model.clouds import KINDS, MANAGED, Aks, CloudCluster, Eks, Gke
from scaler.setup.new import variables_text

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

_JOBS = "jobs.yaml"
_EXAMPLE_JOBS = assets.INVENTORIES / "example-cloud" / _JOBS


def write(directory: Path, given: Mapping[str, object]) -> CloudCluster:
    """Write the variables and an example of jobs; raises InputError before anything is written."""
    variables = {"cluster_name": directory.name, **given}
    cluster = _validate(directory, variables)
    example = _EXAMPLE_JOBS.read_text(encoding="utf-8")
    jobs = re.sub(r"(?m)^cluster: .*$", f'cluster: "{cluster.name}"', example)
    with new_directory(directory) as fresh:
        for name, content in {VARIABLES: variables_text(variables), _JOBS: jobs}.items():
            write_atomically(fresh / name, content.encode())
    git_ignore.ignore_credentials(cluster)
    return cluster


def _validate(directory: Path, variables: Mapping[str, object]) -> CloudCluster:
    kind = str(variables["kind"])
    if kind not in KINDS:
        raise InputError(f"there is no kind {kind!r}", hint=f"use --kind with one of {', '.join(sorted(KINDS))}")
    kubeconfig = directory / str(variables.get("admin_kubeconfig", "admin.kubeconfig"))
    try:
        settings = MANAGED.validate_python({**variables, "admin_kubeconfig": kubeconfig})
    except ValidationError as e:
        missing = [str(error["loc"][-1]) for error in e.errors() if error["type"] == "missing"]
        if missing:
            options = " and ".join(f"--{name.replace('_', '-')}" for name in missing)
            raise InputError(f"a cluster of kind {kind} needs {options}", hint="see scaler inventory new --help") from e
        raise input_error(f"a cluster of kind {kind}", e, names={kind: ""}) from e
    return CloudCluster(directory=directory, settings=settings)


def next_steps(cluster: CloudCluster, name: str) -> list[str]:
    """Return the steps of the first day, in their order."""
    quoted = shlex.quote(name)
    commands = [f"scaler pool check --cluster {quoted}", f"scaler pool list --cluster {quoted}"]
    return commands if cluster.settings.admin_kubeconfig.exists() else [_kubeconfig_step(cluster), *commands]


def _kubeconfig_step(cluster: CloudCluster) -> str:
    settings = cluster.settings
    path, name, region = shlex.quote(str(settings.admin_kubeconfig)), settings.cluster_id, settings.region
    match settings:
        case Eks():
            profile = f" --profile {shlex.quote(settings.profile)}" if settings.profile else ""
            return f"aws eks update-kubeconfig --name {name} --region {region}{profile} --kubeconfig {path}"
        case Gke():
            place = f"--location {region} --project {settings.project}"
            return f"KUBECONFIG={path} gcloud container clusters get-credentials {name} {place}"
        case Aks():
            place = f"--resource-group {settings.resource_group} --subscription {settings.subscription}"
            return f"az aks get-credentials --name {name} {place} --file {path}"
        case _:
            return f"# Download the cluster's kubeconfig from the cloud's console to {path}"
