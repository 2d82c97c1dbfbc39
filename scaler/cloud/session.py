"""Connect to one managed cluster: to the cloud's API, and to the Kubernetes API by a kubeconfig."""

from __future__ import annotations

import math
import os
import shutil
from functools import cached_property
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.clients import pins
from scaler.clients.clock import SystemClock
from scaler.clients.kube import Kube
from scaler.cloud import providers, rebalancing, secrets
from scaler.cloud.providers import DriverContext
from scaler.cloud.replace import reorder
from scaler.cloud.retry import Calls
from scaler.cloud.steps import drains
from scaler.cloud.steps.base import CloudContext
from scaler.cloud.steps.suspend_rebalancing import SUSPENDED_GROUPS
from scaler.engine import history
from scaler.engine.open_runs import open_runs_by_host
from scaler.engine.runner import Runner
from scaler.errors import InputError, NotOfferedError
from scaler.inventory.cloud_inventory import must_have_kubeconfig
from scaler.model.journal_facts import DrainBegun, DrainedNode, DrainEnded
from scaler.model.plans.pool_plan import PoolPlan
from scaler.nodes.hooks import steps as hooks

if TYPE_CHECKING:
    from collections.abc import Callable, Iterable, Sequence

    from scaler.cloud.providers import Cloud, Offer
    from scaler.engine.context import RunContext
    from scaler.engine.events import Observer
    from scaler.engine.run import Outcome
    from scaler.model.clouds import CloudCluster
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.pools import Pool

POLL_VARIABLE = "SCALER_POLL_SECONDS"


class CloudSession(Runner):
    """The clients of one managed cluster; each connects only when it is needed."""

    def __init__(self, cluster: CloudCluster) -> None:
        self.cluster = cluster
        self.clock = SystemClock()
        secrets.learn_credentials(os.environ)
        pins.keep(cluster.settings.admin_kubeconfig)
        # The API of a managed cluster, and the tokens of its credential plugin, may be behind the operator's proxy.
        self._kube = Kube.connect(cluster.settings.admin_kubeconfig, proxy_variables=True, managed=True)

    @property
    def poll_seconds(self) -> float:
        """Return the seconds to wait between two polls."""
        text = os.environ.get(POLL_VARIABLE, "")
        if not text:
            return self.cluster.settings.poll_seconds
        try:
            seconds = float(text)
        except ValueError:
            seconds = 0.0
        if not 0 < seconds < math.inf:
            raise InputError(f"{POLL_VARIABLE}={text}: not a number of seconds above 0")
        return seconds

    @property
    def kube(self) -> Kube:
        """Return the client of the Kubernetes API."""
        must_have_kubeconfig(self.cluster)
        return self._kube

    @cached_property
    def cloud(self) -> Cloud:
        """Return the driver of the cloud; its SDK is imported here."""
        driver = providers.driver_for(self.cluster.settings.kind)
        pause = min(1.0, self.poll_seconds)
        return driver(
            DriverContext(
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
        pool = pool_named(self.cloud.pools(), ref, self.name)
        self.must_be_free(pool)
        return pool

    def must_be_free(self, pool: Pool) -> None:
        """Raise LockedError if this session plans a change, and another run has reserved ``pool``."""
        if self.reservations:
            self.reservations.must_be_free(pool.name)

    def check(self, plan: AnyPlan) -> None:
        """Raise LockedError if a run that waits is in the plan's way, and InputError if a hook's program is missing."""
        if self.reservations:
            self.reservations.admit(plan)
        hooks.check_programs(plan, self.cluster)

    def run(
        self, plan: AnyPlan, observers: Iterable[Observer], begin: Callable[[RunContext], None] = lambda _: None
    ) -> Outcome:
        """Check and run ``plan``; the replacement of a pool takes a further run for each change of its nodes' order."""

        def run_once(part: AnyPlan, observers: Iterable[Observer]) -> Outcome:
            if part is not plan:
                self.begin_planning()
            self.check(part)
            return Runner.run(self, part, observers, begin)

        return reorder.run_in_any_order(plan, observers, run_once)

    def context(self, plan: AnyPlan, run: str = "") -> CloudContext:
        """Return the context for the steps of ``plan``."""
        if not isinstance(plan, PoolPlan):
            raise InputError(f"{plan.change} is a change of a self-managed cluster")
        context = CloudContext(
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
        context[SUSPENDED_GROUPS] = rebalancing.left_suspended(self) if run else []
        context[drains.OPEN_DRAINS] = read_open_drains(plan) if run else {}
        return context


def pool_named(pools: Sequence[Pool], ref: str, cluster: str) -> Pool:
    """Return the one of ``pools`` with that name or ID; raises InputError where there is none, or several."""
    matches = [pool for pool in pools if pool.id == ref]
    if not matches:
        matches = [pool for pool in pools if pool.name == ref]
    if len(matches) == 1:
        return matches[0]
    if matches:
        ids = ", ".join(pool.id for pool in matches)
        raise InputError(f"several pools are called {ref}: {ids}", hint="name the ID")
    names = ", ".join(pool.name for pool in pools) or "none"
    raise InputError(f"cluster {cluster} has no pool {ref}", hint=f"its pools: {names}")


def api_version(kube: Kube) -> str:
    """Return the version of the API servers."""
    # The version of a managed cluster ends with the vendor's suffix: v1.30.0-tke.3, v1.29.1-gke.1589020.
    return kube.version().partition("-")[0].partition("+")[0]


def kubectl_of(cluster: CloudCluster) -> Path:
    """Return the program for ``scaler kubectl``: the one that the inventory names, or the one on the PATH."""
    program = shutil.which(cluster.settings.kubectl)
    if program is None:
        raise InputError(f"there is no program {cluster.settings.kubectl}", hint="set kubectl in the inventory")
    return Path(program)


def read_open_drains(plan: PoolPlan) -> dict[str, DrainedNode]:
    """Return the open drains of the unfinished runs that ``plan`` takes over, by node."""
    all_runs = history.runs(plan.cluster)
    own_hosts = {host.name for host in plan.hosts}
    taken_over: set[str] = set()
    for host, runs in open_runs_by_host(all_runs).items():
        continues_last_run = runs[-1].name in {plan.resumes, plan.rolls_back}
        if host in own_hosts or continues_last_run:
            taken_over.update(run.name for run in runs)

    drains: dict[str, DrainedNode] = {}
    for run in all_runs:
        is_taken_over = run.name in taken_over
        if not drains and not is_taken_over:
            # It can neither begin nor end one of these drains.
            continue
        for fact in run.facts:
            if isinstance(fact, DrainEnded):
                drains.pop(fact.drain_ended, None)
            elif isinstance(fact, DrainBegun) and is_taken_over:
                node = fact.drain_begun
                # A journal from the cluster is not trusted with what a hook acts on.
                drains[node.name] = DrainedNode(name=node.name) if run.is_copy else node
    return drains
