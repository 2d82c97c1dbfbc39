"""Run the operator's hooks: one that runs before a change may refuse it, all others can only warn."""

from __future__ import annotations

import json
from contextlib import suppress
from typing import TYPE_CHECKING

from scaler.errors import ScalerError
from scaler.gateways.kube import nodes
from scaler.gateways.kube.kubeconfig_export import pinned_environment
from scaler.gateways.local import process
from scaler.gateways.timeouts import Exact
from scaler.plan.recipes.hooks import UNDO
from scaler.steps.base import NoUndo

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.hooks import Hook, HookAction
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.plan.plan import Plan
    from scaler.steps.base import Failures, StepContext


class _RunHooks:
    def __init__(self, action: HookAction) -> None:
        self.action, self.title = action, f"Run {action} hooks"

    def describe(self, plan: Plan, settings: Settings) -> Sequence[str]:
        """Name each hook; its arguments can have a token."""
        del plan
        return [
            f"{action}: run hook {hook.name} ({hook.command[0]}) on this machine, for at most {hook.timeout} s."
            for action in (self.action, UNDO.get(self.action))
            for hook in settings.hooks
            if action in hook.at
        ]


class HooksBefore(_RunHooks):
    """Fail each host that a hook refuses; the later hooks do not run for it."""

    commits = ""

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the hooks."""
        return dict(_run(context, self.action, hosts))

    def undo(self, context: StepContext, host: Host) -> None:
        """Run the hooks that undo it; not undo-add for a host that stays a member, since it may delete the machine."""
        if self.action == "before-add" and context.was_member(host):
            return
        HooksAfter(UNDO[self.action]).apply(context, [host])


class HooksAfter(_RunHooks, NoUndo):
    """Run all hooks, and warn of those that fail."""

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the hooks."""
        for name, why in _run(context, self.action, hosts):
            context.warn(f"{name}: {why}")
        return {}


def check_programs(plan: Plan, cluster: Cluster) -> None:
    """Raise InputError if the program of a hook in ``plan`` is missing."""
    names = {name for spec in plan.steps for name in spec.hooks}
    for hook in cluster.settings.hooks:
        if hook.name in names:
            process.must_exist(f"hook {hook.name}", hook.command[0], cluster.directory)


def _run(context: StepContext, action: HookAction, hosts: Sequence[Host]) -> Iterator[tuple[str, str]]:
    """Yield each host for which a hook fails, with the reason. One program runs at a time: it may edit a file."""
    hooks = [hook for hook in context.cluster.settings.hooks if action in hook.at]
    # A hook that hangs would take its timeout again for each host.
    broken: dict[Hook, str] = {}
    for host in hosts if hooks else ():
        request = _request(context, action, host)
        for hook in hooks:
            status, why = None, broken.get(hook, "")
            context.say(f"{host.name}: running hook {hook.name}")
            try:
                if not why:
                    directory = context.cluster.directory
                    with pinned_environment(context.cluster.settings.admin_kubeconfig, directory) as env:
                        status, out, err = process.call(hook.command, request, Exact(hook.timeout), directory, **env)
                    why = f"exit status {status}: {process.last_words(err.strip() or out) or 'no output'}"
            except process.ProcessError as e:
                why, broken[hook] = e.message, f"skipped after its failure for {host.name}: {e.message}"
            context.note({"hook": hook.name, "action": action, "host": host.name, "status": status})
            if status == 0:
                continue
            if action in UNDO:
                hint = "resolve what it reports" if status else "repair it, or raise its timeout in the inventory"
                yield host.name, f"hook {hook.name} refused {action}: {why} ({hint})"
                break
            hint = f"run it by hand with this on its standard input: {json.dumps(request)}"
            yield host.name, f"hook {hook.name} failed at {action}: {why} ({hint})"


def _request(context: StepContext, action: HookAction, host: Host) -> dict[str, object]:
    cluster, plan = context.cluster, context.plan
    roles = (group for group in ("masters", "etcd") if any(host.name == each.name for each in getattr(cluster, group)))
    group: str = (plan.removes_from if plan.removes(host) else plan.adds_to) or next(roles, "workers")
    labels = cluster.carried_by(host, master=group != "workers").labels
    # A hook must also run while the API is down.
    with suppress(ScalerError):
        for node in () if plan.without_api else nodes(context.kube, [host.name]):
            labels = node.metadata.labels
    about = {**host.for_programs, "group": group, "dead": host.name in plan.dead, "labels": labels}
    return {"action": action, "cluster": cluster.name, "change": plan.change, "run": context.run, "host": about}


BEFORE_ADD, AFTER_ADD = HooksBefore("before-add"), HooksAfter("after-add")
BEFORE_DRAIN, AFTER_DRAIN = HooksBefore("before-drain"), HooksAfter("after-drain")
BEFORE_REMOVE, AFTER_REMOVE = HooksBefore("before-remove"), HooksAfter("after-remove")
AFTER_REBOOT = HooksAfter("after-reboot")
