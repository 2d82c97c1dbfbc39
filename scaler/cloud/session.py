"""Connect to one managed cluster: to the cloud's API, and to the Kubernetes API by a kubeconfig."""

from __future__ import annotations

import json
import math
import os
import shutil
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.cloud import providers
from scaler.cloud.providers import Clients
from scaler.cloud.retry import Calls
from scaler.cloud.steps.base import CloudContext
from scaler.engine.runner import Runner
from scaler.errors import InputError, NotOfferedError
from scaler.gateways.clock import SystemClock
from scaler.gateways.kube import Kubectl
from scaler.gateways.local.places import cache_dir
from scaler.plan.pool_plan import PoolPlan

if TYPE_CHECKING:
    from scaler.cloud.providers import Cloud, Offer
    from scaler.model.clouds import CloudCluster
    from scaler.model.pools import Pool
    from scaler.plan.plan import AnyPlan

POLL_VARIABLE = "SCALER_POLL_SECONDS"


class CloudSession(Runner):
    """The clients of one managed cluster; each connects only when it is needed."""

    def __init__(self, cluster: CloudCluster) -> None:
        self.cluster = cluster
        self.clock = SystemClock()

    @property
    def poll_seconds(self) -> float:
        """Return the seconds to wait between two polls."""
        result = os.environ.get(POLL_VARIABLE, "")
        if not result:
            return self.cluster.settings.poll_seconds
        try:
            seconds = float(result)
        except ValueError:
            seconds = 0.0
        if not 0 < seconds < math.inf:
            raise InputError(f"{POLL_VARIABLE}={result}: not a number of seconds above 0")
        return seconds

    @property
    def kube(self) -> Kubectl:
        """Return a client of the Kubernetes API, which runs the operator's kubectl."""
        settings = self.cluster.settings
        if not settings.admin_kubeconfig.is_file():
            raise InputError(
                f"{settings.admin_kubeconfig}: no such file",
                hint="set admin_kubeconfig: scaler reads from the cluster's API whether nodes are Ready",
            )
        return Kubectl(kubectl_of(self.cluster), settings.admin_kubeconfig, cache_dir() / "kubectl" / self.name)

    @cached_property
    def cloud(self) -> Cloud:
        """Return the driver of the cloud; its SDK is imported here."""
        driver = providers.of(self.cluster.settings.kind)
        pause = min(1.0, self.poll_seconds)
        return driver(
            Clients(
                cluster=self.cluster.settings,
                clock=self.clock,
                environment=os.environ,
                make_calls=lambda translate: Calls(self.clock, translate, pause=pause),
            )
        )

    def must_offer(self, offer: Offer, what: str) -> None:
        """Refuse what this cloud does not offer."""
        if offer not in self.cloud.offers:
            raise NotOfferedError(f"{what} is not offered by this provider ({self.cloud.title})")

    def find(self, ref: str) -> Pool:
        """Return the pool of that name or ID; raises InputError where there is none, or several."""
        pools = self.cloud.pools()
        found = [pool for pool in pools if pool.id == ref] or [pool for pool in pools if pool.name == ref]
        if len(found) == 1:
            return found[0]
        if found:
            raise InputError(
                f"several pools are called {ref}: {', '.join(pool.id for pool in found)}", hint="name the ID"
            )
        there = ", ".join(pool.name for pool in pools) or "none"
        raise InputError(f"cluster {self.name} has no pool {ref}", hint=f"its pools: {there}")

    def context(self, plan: AnyPlan, run: str = "") -> CloudContext:
        """Return the context for the steps of ``plan``."""
        if not isinstance(plan, PoolPlan):
            raise InputError(f"{plan.change} is a change of a binary cluster")
        return CloudContext(
            run=run,
            plan=plan,
            kube=self.kube,
            clock=self.clock,
            cluster=self.cluster,
            cloud=self.cloud,
            poll_seconds=self.poll_seconds,
            wait_seconds=self.cluster.settings.wait_seconds,
            version=api_version(self.kube),
        )


def api_version(kube: Kubectl) -> str:
    """Return the version of the API servers."""
    parsed = json.loads(kube.call(["get", "--raw", "/version"]))
    # The version of a managed cluster ends with the vendor's suffix: v1.30.0-tke.3, v1.29.1-gke.1589020.
    return str(parsed["gitVersion"]).removeprefix("v").partition("-")[0].partition("+")[0]


def kubectl_of(cluster: CloudCluster) -> Path:
    """Return the kubectl that the inventory names, or the one on the PATH."""
    found = shutil.which(cluster.settings.kubectl)
    if found is None:
        raise InputError(f"there is no program {cluster.settings.kubectl}", hint="set kubectl in the inventory")
    return Path(found)
