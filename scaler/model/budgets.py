"""PodDisruptionBudgets as read from the API; only the fields that scaler uses."""

from __future__ import annotations

from pydantic import Field

from scaler.model.pods import Pod, PodMeta
from scaler.model.selectors import Selector
from scaler.model.state import ApiObject, Condition


class BudgetMeta(PodMeta):
    """metadata of a PodDisruptionBudget."""

    generation: int = 1


class BudgetSpec(ApiObject):
    """spec of a PodDisruptionBudget."""

    selector: Selector | None = None
    unhealthy_policy: str = Field(default="IfHealthyBudget", alias="unhealthyPodEvictionPolicy")


class BudgetStatus(ApiObject):
    """status of a PodDisruptionBudget."""

    generation: int = Field(default=0, alias="observedGeneration")
    allowed: int = Field(default=0, alias="disruptionsAllowed")
    healthy: int = Field(default=0, alias="currentHealthy")
    desired: int = Field(default=0, alias="desiredHealthy")
    expected: int = Field(default=0, alias="expectedPods")
    conditions: tuple[Condition, ...] = ()


class Budget(ApiObject):
    """A PodDisruptionBudget."""

    version: str = Field(default="policy/v1", alias="apiVersion")
    metadata: BudgetMeta
    spec: BudgetSpec = BudgetSpec()
    status: BudgetStatus = BudgetStatus()

    @property
    def key(self) -> str:
        """Return NAMESPACE/NAME."""
        return f"{self.metadata.namespace}/{self.metadata.name}"

    @property
    def display_name(self) -> str:
        """Return its name, with the current and the required number of healthy pods."""
        return f"PodDisruptionBudget {self.key} ({self.status.healthy} healthy, {self.status.desired} wanted)"

    @property
    def current(self) -> bool:
        """Return whether its status was computed from its present spec."""
        return self.status.generation == self.metadata.generation

    @property
    def error(self) -> str:
        """Return why Kubernetes cannot count its pods, and so allows no eviction; empty if it can."""
        return next((each.message for each in self.status.conditions if each.reason == "SyncFailed"), "")

    def guards(self, pod: Pod) -> bool:
        """Return whether the budget applies to ``pod``."""
        selector = self.spec.selector
        if self.metadata.namespace != pod.metadata.namespace or selector is None:
            return False
        # An empty selector selects all pods only since policy/v1.
        selects_any = self.version == "policy/v1" or selector != Selector()
        return selects_any and selector.selects(pod.metadata.labels)
