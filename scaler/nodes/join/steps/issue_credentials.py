"""Issue the credentials of new nodes through the API, and delete their bootstrap tokens."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.kube import resources
from scaler.errors import ScalerError
from scaler.install.installer import node_installer
from scaler.install.workers import TOKEN_IDS
from scaler.model.findings import Finding
from scaler.model.plans.step import NoUndo, Step

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.inventory import Host, Settings
    from scaler.model.plans.plan import Plan
    from scaler.model.plans.step import Failures


class _Issue(Step):
    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Describe what the step will do."""
        del settings
        return node_installer(plan).describe_credentials()

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Delete the hosts' old bootstrap tokens, and let the installer issue their credentials."""
        for host in hosts:
            # This run cannot use the token of an earlier run that ended before the host joined.
            delete_token(context, host.name)
        return node_installer(context.plan).issue_credentials(context, hosts)


class IssueCertificates(_Issue, NoUndo):
    """Ensure that the private directory of each host has its certificates and kubeconfigs."""

    name = "certificates_issued"
    title = "Issue certificates"
    phase = "Join the node"
    words = "issue certificates, allow their renewal if the cluster signs them"


class IssueCredentials(_Issue):
    """Ensure that the private directory of each host has kubeconfigs, one of them with a bootstrap token."""

    name = "credentials_issued"
    title = "Issue credentials"
    phase = "Join the node"
    words = "issue credentials"

    def undo(self, context: StepContext, host: Host) -> None:
        """Delete the token."""
        delete_token(context, host.name)


def delete_token(context: StepContext, host_name: str) -> None:
    """Delete the bootstrap token of ``host_name``, if there is one."""
    if host_name in context[TOKEN_IDS]:
        token_id = context[TOKEN_IDS][host_name]
        context.kube.delete(resources.SECRETS, [f"bootstrap-token-{token_id}"], namespace="kube-system")


def delete_token_or_warn(context: StepContext, host_name: str) -> None:
    """Delete the bootstrap token of ``host_name`` if that is possible; otherwise it expires within minutes."""
    try:
        delete_token(context, host_name)
    except ScalerError as e:
        message = f"its bootstrap token was not deleted, and expires within minutes: {e.message}"
        context.warn(Finding.note("token-not-deleted", message, subject=host_name))


ISSUE_CERTIFICATES = IssueCertificates()
ISSUE_CREDENTIALS = IssueCredentials()
