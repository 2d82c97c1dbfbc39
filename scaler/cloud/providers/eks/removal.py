"""Terminate given instances of a nodegroup, with as few requests as Auto Scaling allows."""

from __future__ import annotations

from collections import deque
from itertools import batched
from typing import TYPE_CHECKING, NamedTuple

from scaler.cloud.providers.eks import responses
from scaler.cloud.providers.eks.api import request_of
from scaler.cloud.retry import code_of, is_refusal
from scaler.errors import AmbiguousError, CloudError, ScalerError
from scaler.model.pools import PoolError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.providers.eks.api import EksApi


class _Batch(NamedTuple):
    """The instances of one request; a single instance needs no ``group``."""

    instances: Sequence[str]
    group: str = ""


class InstanceRemoval:
    """One removal: the instances that are ``terminated``, the ``errors`` of the others, and the last request's ID.

    AWS does not document what happens to the others if it refuses one instance of a request. So after a refusal, and
    for an instance that the response does not name, each instance that still runs gets a request of its own.
    """

    def __init__(self, api: EksApi, nodegroup: str) -> None:
        self._api = api
        self._nodegroup = nodegroup
        self._queue: deque[_Batch] = deque()
        self.terminated: list[str] = []
        self.errors: list[PoolError] = []
        self.request = ""

    def terminate(self, instances: Sequence[str]) -> None:
        """Terminate ``instances``, and lower the size of their groups.

        An error that is not about a machine (credentials, throttling, a conflict) ends the removal. It is raised if no
        machine was terminated before; otherwise it is reported for all machines that are left.
        """
        self._queue.extend(self._batches(instances))
        while self._queue:
            batch = self._queue.popleft()
            try:
                self._send(batch)
            except AmbiguousError as e:
                if len(batch.instances) == len(instances):
                    raise
                self._report(batch, e)
            except ScalerError as e:
                ends_removal = not is_refusal(e)
                if ends_removal and not self._may_have_terminated_any():
                    raise
                self._report(batch, e)
                while ends_removal and self._queue:
                    self._report(self._queue.popleft(), e)

    def _may_have_terminated_any(self) -> bool:
        return bool(self.terminated) or any(error.code == AmbiguousError.kind for error in self.errors)

    def _report(self, batch: _Batch, error: ScalerError) -> None:
        affected = [each for each in batch.instances if each not in self.terminated]
        self.errors += [PoolError(what=each, code=code_of(error), message=error.message) for each in affected]

    def _batches(self, instances: Sequence[str]) -> list[_Batch]:
        """Divide ``instances`` by their groups; one whose group is unknown gets a request of its own."""
        at_once = self._api.terminated_at_once()
        group_by_instance = self._read().members if len(instances) > 1 and at_once > 1 else {}
        by_group: dict[str, list[str]] = {}
        for each in instances:
            by_group.setdefault(group_by_instance.get(each, ""), []).append(each)
        batches = [_Batch([each]) for each in by_group.pop("", [])]
        for group, members in by_group.items():
            batches += [_Batch(part, group) for part in batched(members, at_once, strict=False)]
        return batches

    def _send(self, batch: _Batch) -> None:
        """Send one request, and queue another for each of its instances that still runs."""
        is_single = len(batch.instances) == 1
        try:
            response = self._api.terminate(batch.group, batch.instances)
        except CloudError as e:
            if is_single or not is_refusal(e):
                raise
            accepted: Sequence[str] = ()
        else:
            self.request = request_of(response)
            accepted = batch.instances if is_single else responses.terminated(response, batch.instances)
        self.terminated += accepted
        unconfirmed = [each for each in batch.instances if each not in accepted]
        if not unconfirmed:
            return
        try:
            staying = {each.id for each in self._read().instances if each.state != "leaving"}
        except ScalerError as e:
            raise AmbiguousError(e.message, hint="check the result before you repeat it") from e
        self.terminated += [each for each in unconfirmed if each not in staying]
        self._queue.extend(_Batch([each]) for each in unconfirmed if each in staying)

    def _read(self) -> responses.ScalingGroup:
        nodegroup = self._api.nodegroup(self._nodegroup)
        return self._api.groups([nodegroup])[0] if nodegroup else responses.ScalingGroup()
