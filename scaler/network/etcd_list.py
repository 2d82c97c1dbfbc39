"""The list of etcd members of a pod network that keeps its data in the cluster's etcd."""

from __future__ import annotations

import shlex
from collections.abc import Collection
from typing import TYPE_CHECKING

from scaler.model.base import Value
from scaler.model.findings import Finding

if TYPE_CHECKING:
    from collections.abc import Collection

# Stays on Calico's ConfigMap until all pods that read it have restarted, so that the next run can continue.
RESTART_ANNOTATION = "scaler.dev/restart-pods-created-until"
"""On a ConfigMap, until all pods have its new list: the creation time of the newest pod that has the old list."""
ALL_PODS = "9999-12-31T00:00:00Z"


class EtcdList(Value):
    """The client URLs that the pods of ``daemonset`` read at their start, from ``key`` of ``config_map``.

    The ConfigMap may have several ``copies`` of the list. ``restart_until`` is the value of RESTART_ANNOTATION.
    ``obstacle`` is the reason why scaler does not change the list. The network's command-line ``tool`` has its own
    list, under ``tool_key`` in the YAML file ``tool_config`` on hosts.
    """

    title: str
    namespace: str
    daemonset: str
    config_map: str
    key: str
    copies: tuple[frozenset[str], ...]
    pods: int
    max_unavailable: int
    restart_until: str
    obstacle: str
    tool: str
    tool_config: str
    tool_key: str

    def equals(self, urls: Collection[str]) -> bool:
        """Return whether each copy has exactly ``urls``."""
        return all(copy == set(urls) for copy in self.copies)

    def reaches(self, urls: Collection[str]) -> bool:
        """Return whether each copy has at least one of ``urls``."""
        return not any(copy.isdisjoint(urls) for copy in self.copies)

    def difference(self, urls: Collection[str]) -> str:
        """Return how the list differs from ``urls``; empty if all pods run with ``urls``."""
        parts = {
            "lacks": {url for copy in self.copies for url in set(urls) - copy},
            "still has": {url for copy in self.copies for url in copy - set(urls)},
        }
        text = " and ".join(f"{verb} {', '.join(sorted(found))}" for verb, found in parts.items() if found)
        text = text or ("was changed, but not all pods were restarted" if self.restart_until else "")
        return f"{self.title} {text}" if text else ""

    def manual_update(self, urls: Collection[str]) -> str:
        """Return how an operator sets the list to ``urls``."""
        place = f"configmap {self.config_map}" if self.config_map else f"daemonset {self.daemonset}"
        return (
            f"set each copy of the list to {','.join(sorted(urls))}, then restart the pods that read the list: "
            f"scaler kubectl -- -n {self.namespace} edit {place}"
        )

    def tool_update(self, urls: Collection[str]) -> str:
        """Return how an operator sets the tool's list to ``urls``."""
        script = f"s|{self.tool_key}:.*|{self.tool_key}: {','.join(sorted(urls))}|"
        command = shlex.join(["sed", "-i", script, self.tool_config])
        return f"run on each host that has the file: {command}"


def tool_action(etcd_list: EtcdList, urls: Collection[str]) -> Finding:
    """Return how to give the CNI's command-line tool the members ``urls``."""
    message = "scaler does not update its list of etcd members"
    return Finding.action("cni-tool-outdated", message, fix=etcd_list.tool_update(urls), subject=etcd_list.tool)
