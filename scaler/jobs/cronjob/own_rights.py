"""Check that the service account of a CronJob's pod has the rights that the manifest gives its job."""

from __future__ import annotations

import base64
import json
import shlex
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients.kube import kubeconfig
from scaler.clients.parallel import catch_error, run_each
from scaler.errors import GuardError, ScalerError
from scaler.jobs.actions import SaveSnapshot
from scaler.jobs.cronjob import rbac

if TYPE_CHECKING:
    from scaler.clients.kube import Kube
    from scaler.engine.runner import Runner
    from scaler.jobs.actions import Action
    from scaler.model.clouds import CloudCluster
    from scaler.model.inventory import Cluster

# Where a pod has the token of its service account.
TOKEN_DIRECTORY = "/run/scaler/token"  # noqa: S105 - a path
TOKEN_FILE = f"{TOKEN_DIRECTORY}/token"
_FIRST_ANSWER_SECONDS = 10
_MAX_NAMED = 5


def refusal(session: Runner, action: Action) -> GuardError | None:
    """Return the error for a CronJob that lacks a right; None if it has all, or if this is no CronJob's pod."""
    cluster = session.cluster
    # A backup works without the API.
    if isinstance(action, SaveSnapshot) or not _uses_token_of_pod(cluster):
        return None
    missing = _missing_rights(session.kube, rbac.requests(cluster, action))
    if not missing:
        return None
    named = ", ".join(missing[:_MAX_NAMED])
    if len(missing) > _MAX_NAMED:
        named += f" and {len(missing) - _MAX_NAMED} more"
    name = shlex.quote(cluster.name)
    print_roles = f"scaler job install --cluster {name} --print rbac --namespace {_namespace_of_account()}"
    # Unlike apply, this command skips the Secret with a token, which only pods in another cluster need.
    update_roles = f"scaler kubectl --cluster {name} -- auth reconcile --filename -"
    return GuardError(
        f"the CronJob's service account lacks rights in cluster {cluster.name}: {named}",
        hint=f"update its roles, on a machine with the inventory and this version: {print_roles} | {update_roles}",
    )


def _uses_token_of_pod(cluster: Cluster | CloudCluster) -> bool:
    # The job's commands report a kubeconfig that cannot be read.
    return catch_error(lambda: kubeconfig.token_file(cluster.settings.admin_kubeconfig)) == TOKEN_FILE


def _missing_rights(kube: Kube, requests: dict[str, dict[str, str]]) -> list[str]:
    """Return those of ``requests`` that the API server denies; the job's commands report one that does not answer."""
    # One request shows an outage sooner than all.
    if isinstance(catch_error(kube.within(_FIRST_ANSWER_SECONDS).version), ScalerError):
        return []
    answers = run_each(requests, lambda right: kube.can_i(**requests[right]))
    return [right for right, is_allowed in answers.items() if is_allowed is False]


def _namespace_of_account() -> str:
    """Return the namespace in the subject of the pod's token, a JWT: system:serviceaccount:NAMESPACE:NAME."""
    _, claims, _ = Path(TOKEN_FILE).read_bytes().split(b".")
    # A JWT has no padding.
    subject: str = json.loads(base64.urlsafe_b64decode(claims + b"=="))["sub"]
    return subject.split(":")[2]
