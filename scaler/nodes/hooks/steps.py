"""Run the operator's hooks: one before a change may refuse it; any other that fails is reported as not done."""

from __future__ import annotations

import json
import shlex
from contextlib import ExitStack, contextmanager, suppress
from typing import TYPE_CHECKING, Protocol

from scaler.clients.kube import Kube, nodes
from scaler.clients.kube.kubeconfig_export import is_default, pinned_environment
from scaler.clients.local import process
from scaler.clients.timeouts import Exact
from scaler.errors import ScalerError
from scaler.model.findings import Finding
from scaler.model.hooks import UNDO
from scaler.model.journal_facts import Fact, HookRan
from scaler.model.plans import known_steps
from scaler.model.plans.step import NoUndo, Step, Tag
from scaler.model.redaction.known import SECRETS

if TYPE_CHECKING:
    from collections.abc import Iterable, Iterator, Mapping, Sequence

    from scaler.engine.host_context import StepContext
    from scaler.model.clouds import CloudCluster, ManagedCluster
    from scaler.model.hooks import Hook, HookAction
    from scaler.model.inventory import Cluster, Host, Settings
    from scaler.model.plans.plan import AnyPlan
    from scaler.model.plans.step import Failures


class _HookContext(Protocol):
    """The parts of a run's context that hooks need, on hosts and in a cloud."""

    run: str
    kube: Kube

    def say(self, message: str, /) -> None: ...

    def note(self, fact: Fact, /) -> None: ...

    @property
    def cluster(self) -> Cluster | CloudCluster: ...

    @property
    def plan(self) -> AnyPlan: ...


class RunHooks(Step):
    """Describe a step that runs the hooks of ``action``."""

    phase = "Hooks"

    def __init__(self, name: str, action: HookAction, *tags: Tag) -> None:
        self.name = name
        self.action = action
        # A rollback of the step runs the hooks of the second one.
        self.actions = (action, UNDO[action]) if action in UNDO else (action,)
        self.title = f"Run {action} hooks"
        self.words = action
        self.tags = (Tag.RUNS_HOOKS, *tags)
        super().__init__()

    def describe(self, plan: AnyPlan, settings: Settings | ManagedCluster) -> Sequence[str]:
        """Name each hook of the action and of its undo, without its arguments, which can have a token."""
        del plan
        lines = []
        for action in self.actions:
            lines += [
                f"{action}: run hook {hook.name} ({hook.command[0]}) on this machine, for at most {hook.timeout} s."
                for hook in settings.hooks
                if action in hook.at
            ]
        return lines


class HooksBefore(RunHooks):
    """Fail each host that a hook refuses; the later hooks do not run for it."""

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the hooks."""
        return {each.subject: each.advice for each in _run_hooks(context, self.action, hosts)}

    def undo(self, context: StepContext, host: Host) -> None:
        """Run the hooks that undo it; not undo-add for a host that stays a member, since it may delete the machine."""
        if self.action == "before-add" and context.was_member(host):
            return
        context.warn(*_run_hooks(context, UNDO[self.action], [host]))


class HooksAfter(RunHooks, NoUndo):
    """Run all hooks; one that fails does not stop the run, which then does not end with 0."""

    def apply(self, context: StepContext, hosts: Sequence[Host]) -> Failures:
        """Run the hooks."""
        context.warn(*_run_hooks(context, self.action, hosts))
        return {}


def check_programs(plan: AnyPlan, cluster: Cluster | CloudCluster) -> None:
    """Raise InputError if the program of a hook is missing that ``plan`` runs, or its rollback."""
    actions: set[str] = set()
    for spec in plan.steps:
        step = known_steps.get(spec.step)
        if isinstance(step, RunHooks):
            actions.update(step.actions)
    for hook in cluster.settings.hooks:
        if actions.intersection(hook.at):
            process.must_exist(f"hook {hook.name}", hook.command[0], cluster.directory)


def _run_hooks(context: StepContext, action: HookAction, hosts: Sequence[Host]) -> Iterator[Finding]:
    return run_hooks(context, action, (_describe_host(context, host) for host in hosts))


def run_hooks(context: _HookContext, action: HookAction, hosts: Iterable[Mapping[str, object]]) -> Iterator[Finding]:
    """Yield a finding for each hook that fails for a host. One program runs at a time: it may edit a file."""
    hooks = [hook for hook in context.cluster.settings.hooks if action in hook.at]
    # A hook that hangs would take its timeout again for each host.
    broken: dict[Hook, str] = {}
    if not hooks:
        return
    # The actions with an undo come before a change.
    may_refuse = action in UNDO
    for host in hosts:
        name = str(host["name"])
        request: dict[str, object] = {
            "action": action,
            "cluster": context.cluster.name,
            "change": context.plan.change,
            "run": context.run,
            "host": host,
        }
        for hook in hooks:
            context.say(f"{name}: running hook {hook.name}")
            status, why = _call_hook(context, hook, name, request, broken)
            context.note(HookRan(hook=hook.name, action=action, host=name, status=status))
            if status == 0:
                continue
            SECRETS.learn_command(hook.command[1:])
            if may_refuse:
                fix = "resolve what it reports" if status else "repair it, or raise its timeout in the inventory"
                yield Finding.unmet("hook-refused", f"hook {hook.name} refused {action}: {why}", fix=fix, subject=name)
                break
            fix = f"no command runs it again; fix the cause, then run: {_by_hand(context, hook, request)}"
            yield Finding.unmet("hook-failed", f"hook {hook.name} failed at {action}: {why}", fix=fix, subject=name)


def _by_hand(context: _HookContext, hook: Hook, request: Mapping[str, object]) -> str:
    """Return the shell line that calls ``hook`` as the run has done."""
    directory = shlex.quote(str(context.cluster.directory))
    return f"cd {directory} && printf %s {shlex.quote(json.dumps(request))} | {shlex.join(hook.command)}"


def _call_hook(
    context: _HookContext, hook: Hook, name: str, request: dict[str, object], broken: dict[Hook, str]
) -> tuple[int | None, str]:
    """Run the hook's program; return its exit status, and the text for a failure.

    A program that does not start or end has no status. It is added to ``broken``, and skipped from then on.
    """
    if hook in broken:
        return None, broken[hook]
    directory = context.cluster.directory
    try:
        with _environment(context) as env:
            status, out, err = process.call(hook.command, request, Exact(hook.timeout), directory, **env)
    except process.ProcessError as e:
        broken[hook] = f"skipped after its failure for {name}: {e.message}"
        return None, e.message
    output = process.last_words(err.strip() or out)
    return status, f"exit status {status}: {output or 'no output'}"


@contextmanager
def _environment(context: _HookContext) -> Iterator[dict[str, str]]:
    """Yield the variables with which a hook's kubectl reaches the same cluster as scaler, on the same way."""
    path = context.cluster.settings.admin_kubeconfig
    directory = context.cluster.directory
    proxy_url = ""
    with ExitStack() as stack:
        if is_default(path, directory):
            # A hook must also run while the API is down.
            with suppress(ScalerError):
                proxy_url = stack.enter_context(context.kube.connection.proxy_for_kubectl(""))
        yield stack.enter_context(pinned_environment(path, directory, proxy_url))


def _describe_host(context: StepContext, host: Host) -> dict[str, object]:
    """Return the ``host`` of a hook's input; a Node's labels win over the inventory's."""
    cluster = context.cluster
    plan = context.plan
    group = _group_of(context, host)
    labels = cluster.carried_by(host, master=group != "workers").labels
    if not plan.without_api:
        # A hook must also run while the API is down.
        with suppress(ScalerError):
            for node in nodes(context.kube, [host.name]):
                labels = node.metadata.labels
    return {**host.for_programs, "group": group, "dead": host.name in plan.dead, "labels": labels}


def _group_of(context: StepContext, host: Host) -> str:
    """Return the group that ``host`` joins or leaves, or else the one that it is in."""
    plan = context.plan
    changed_group = plan.removes_from if plan.removes(host) else plan.adds_to
    if changed_group:
        return changed_group
    if any(master.name == host.name for master in context.cluster.masters):
        return "masters"
    if any(member.name == host.name for member in context.cluster.etcd):
        return "etcd"
    return "workers"


BEFORE_ADD = HooksBefore("hooks_before_add", "before-add")
AFTER_ADD = HooksAfter("hooks_after_add", "after-add", Tag.LEAVES_NO_TRACE)
BEFORE_DRAIN = HooksBefore("hooks_before_drain", "before-drain", Tag.STOPS_SERVICE)
AFTER_DRAIN = HooksAfter("hooks_after_drain", "after-drain")
BEFORE_REMOVE = HooksBefore("hooks_before_remove", "before-remove")
AFTER_REMOVE = HooksAfter("hooks_after_remove", "after-remove", Tag.LEAVES_NO_TRACE)
UNDO_DRAIN = HooksAfter("hooks_undo_drain", "undo-drain", Tag.LEAVES_NO_TRACE)
AFTER_REBOOT = HooksAfter("hooks_after_reboot", "after-reboot", Tag.LEAVES_NO_TRACE)
HOOK_STEPS = {
    step.action: step
    for step in (
        BEFORE_ADD,
        AFTER_ADD,
        BEFORE_DRAIN,
        AFTER_DRAIN,
        BEFORE_REMOVE,
        AFTER_REMOVE,
        UNDO_DRAIN,
        AFTER_REBOOT,
    )
}
