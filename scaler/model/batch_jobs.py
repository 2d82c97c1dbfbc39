"""Jobs of Kubernetes as read from the API, and whether one of them outlasts the eviction of its pods."""

from __future__ import annotations

from typing import TYPE_CHECKING

from pydantic import AliasPath, Field

from scaler.model.state import ApiObject, Condition, Meta

if TYPE_CHECKING:
    from scaler.model.pods import Pod

_INDEX_FAILURES = "batch.kubernetes.io/job-index-failure-count"
# The exit codes of a process that SIGTERM or SIGKILL has ended.
_SIGNALLED = (143, 137)


class ExitCodes(ApiObject):
    """onExitCodes of a rule."""

    operator: str
    values: tuple[int, ...] = ()


class FailureRule(ApiObject):
    """One rule of a podFailurePolicy."""

    action: str
    conditions: tuple[Condition, ...] | None = Field(default=None, alias="onPodConditions")
    exit_codes: ExitCodes | None = Field(default=None, alias="onExitCodes")

    def matches_eviction(self, exit_code: int) -> bool:
        """Return whether the rule applies to an evicted pod that ends with ``exit_code``."""
        if self.exit_codes:
            return (exit_code in self.exit_codes.values) == (self.exit_codes.operator == "In")
        return any(each.type == "DisruptionTarget" and each.status == "True" for each in self.conditions or ())


class JobSpec(ApiObject):
    """spec of a Job."""

    limit: int = Field(default=6, alias="backoffLimit")
    limit_per_index: int | None = Field(default=None, alias="backoffLimitPerIndex")
    rules: tuple[FailureRule, ...] = Field(default=(), validation_alias=AliasPath("podFailurePolicy", "rules"))


class BatchJob(ApiObject):
    """A Job."""

    metadata: Meta
    spec: JobSpec = JobSpec()
    failed: int = Field(default=0, validation_alias=AliasPath("status", "failed"))

    def fails_by(self, pod: Pod, evicted: int) -> str:
        """Return the setting by which ``pod`` is not run again if the Job loses ``evicted`` pods; else ""."""
        actions = {
            next((rule.action for rule in self.spec.rules if rule.matches_eviction(code)), "Count")
            for code in _SIGNALLED
        }
        if actions & {"FailJob", "FailIndex"}:
            return "its podFailurePolicy"
        if actions == {"Ignore"}:
            return ""
        per_index = self.spec.limit_per_index
        if per_index is not None and int(pod.metadata.annotations.get(_INDEX_FAILURES, "0")) >= per_index:
            return f"backoffLimitPerIndex {per_index}"
        return f"backoffLimit {self.spec.limit}" if self.failed + evicted > self.spec.limit else ""
