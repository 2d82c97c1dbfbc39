"""Print each result as a line of JSON, which ``scaler/gateways/ansible/playbooks.py`` reads."""

from __future__ import annotations

import json
from typing import TYPE_CHECKING, Any

from ansible.plugins.callback import CallbackBase

if TYPE_CHECKING:
    from ansible.executor.stats import AggregateStats
    from ansible.executor.task_result import CallbackTaskResult


class CallbackModule(CallbackBase):
    """The output of the playbooks that scaler runs."""

    CALLBACK_VERSION = 2.0
    CALLBACK_TYPE = "stdout"
    CALLBACK_NAME = "scaler_events"

    def v2_runner_on_ok(self, result: CallbackTaskResult) -> None:
        """Report a task that succeeded on a host."""
        self._result("runner_on_ok", result)

    def v2_runner_on_failed(self, result: CallbackTaskResult, ignore_errors: bool = False) -> None:  # noqa: FBT001, FBT002 - Ansible's
        """Report a task that failed on a host."""
        self._result("runner_on_failed", result, ignore_errors=ignore_errors)

    def v2_runner_on_unreachable(self, result: CallbackTaskResult) -> None:
        """Report a host that cannot be reached."""
        self._result("runner_on_unreachable", result)

    def v2_playbook_on_stats(self, stats: AggregateStats) -> None:
        """Report the number of tasks on each host, by their outcome."""
        self._print("playbook_on_stats", {"ok": stats.ok, "failures": stats.failures, "dark": stats.dark})

    def _result(self, event: str, result: CallbackTaskResult, **more: bool) -> None:
        task = result.task.name or result.task.action
        self._print(event, {"host": result.host.name, "task": task, "res": dict(result.result), **more})

    def _print(self, event: str, data: dict[str, Any]) -> None:
        self._display.display(json.dumps({"event": event, "event_data": data}, default=str))
