"""Terminate given instances of a nodegroup, with as few requests as Auto Scaling allows."""

from __future__ import annotations

from collections import deque
from typing import TYPE_CHECKING

from scaler.cloud.providers.eks import responses
from scaler.cloud.providers.eks.api import request_of
from scaler.cloud.retry import code_of
from scaler.errors import AmbiguousError, CloudError, ScalerError
from scaler.model.pools import PoolError

if TYPE_CHECKING:
    from collections.abc import Sequence

    from scaler.cloud.providers.eks.api import EksApi


class InstanceRemoval:
    """One removal: the instances that are ``terminated``, the ``errors`` of the others, and the last request's ID.

    AWS does not document what happens to the others if it refuses one instance of a request. So after a refusal, and
    for an instance that the response does not name, each instance that still runs gets a request of its own.
    """

    def __init__(self, api: EksApi, nodegroup: str) -> None:
        self._api, self._nodegroup = api, nodegroup
        self._queue: deque[tuple[str, Sequence[str]]] = deque()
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
            group, batch = self._queue.popleft()
            try:
                self._send(group, batch)
            except ScalerError as e:
                ambiguous = isinstance(e, AmbiguousError)
                own = ambiguous or type(e) is CloudError
                nothing_yet = not self.terminated and all(error.code != AmbiguousError.kind for error in self.errors)
                if (ambiguous and len(batch) == len(instances)) or (not own and nothing_yet):
                    raise
                affected = [each for each in batch if each not in self.terminated]
                while self._queue and not own:
                    affected += self._queue.popleft()[1]
                self.errors += [PoolError(what=each, code=code_of(e), message=e.message) for each in affected]

    def _batches(self, instances: Sequence[str]) -> list[tuple[str, Sequence[str]]]:
        """Return the instances of each request with their group; a single instance needs no group."""
        most = self._api.terminated_at_once()
        members = self._read().members if min(len(instances), most) > 1 else {}
        by_group: dict[str, list[str]] = {}
        for each in instances:
            by_group.setdefault(members.get(each, ""), []).append(each)
        singles: list[tuple[str, Sequence[str]]] = [("", [each]) for each in by_group.pop("", [])]
        return singles + [
            (name, ids[at : at + most]) for name, ids in by_group.items() for at in range(0, len(ids), most)
        ]

    def _send(self, group: str, batch: Sequence[str]) -> None:
        try:
            response = self._api.terminate(group, batch)
        except CloudError as e:
            if len(batch) == 1 or type(e) is not CloudError:
                raise
            accepted = []
        else:
            self.request = request_of(response)
            accepted = responses.terminated(response, batch) if len(batch) > 1 else list(batch)
        self.terminated += accepted
        if rest := [each for each in batch if each not in accepted]:
            try:
                staying = {each.id for each in self._read().instances if each.state != "leaving"}
            except ScalerError as e:
                raise AmbiguousError(e.message, hint="check the result before you repeat it") from e
            self.terminated += [each for each in rest if each not in staying]
            self._queue.extend(("", [each]) for each in rest if each in staying)

    def _read(self) -> responses.ScalingGroup:
        nodegroup = self._api.nodegroup(self._nodegroup)
        return self._api.groups([nodegroup])[0] if nodegroup else responses.ScalingGroup()
