"""Describe a plan that prepares the control plane for new masters."""

lazy from collections.abc import Iterable, Iterator, Sequence

from scaler.control_plane.etcd.snapshot import SNAPSHOT_ETCD
from scaler.engine.change_view import ChangeView
from scaler.maintenance.growth.etcd_settings import DIRECTORY
from scaler.maintenance.growth.steps.addresses import ADD_ADDRESSES
from scaler.maintenance.growth.steps.etcd import MOVE_ETCD
from scaler.model.certificates import HERE
from scaler.model.etcd import client_url
lazy from scaler.engine.change_view import PlannedEdit
lazy from scaler.model.inventory import Cluster, Subject


class PreparationView(ChangeView):
    """The view of a plan whose own hosts are not changed."""

    def result(self, cluster: Cluster, arrow: str) -> Iterator[str]:
        """Yield what the new masters can then reach."""
        del arrow
        if self.plan.has_step(ADD_ADDRESSES):
            yield "API servers are verified by their address"
        if self.plan.has_step(MOVE_ETCD):
            yield f"etcd serves TLS at {client_url(cluster.etcd[0])}"

    def listed_hosts(self) -> Sequence[Subject]:
        """Return no hosts: the plan of their join lists them."""
        return ()

    def edits(self, cluster: Cluster, common: Iterable[PlannedEdit]) -> Iterator[PlannedEdit]:
        """Yield the changes on the running masters, and on this machine."""
        del common
        masters = [master.name for master in cluster.masters]
        if self.plan.has_step(ADD_ADDRESSES):
            yield masters, "add its address to the API server's certificate, unless that has it"
        if self.plan.has_step(SNAPSHOT_ETCD):
            yield masters, f"create a CA for etcd in {DIRECTORY}; restart etcd and the API server with TLS between them"
        if self.plan.has_step(MOVE_ETCD):
            yield [HERE], "copy the key of etcd's CA to pki_dir, change etcd_client"

    def rollback(self) -> str:
        """Return until when the previous files come back."""
        text = "with the new masters, until the first of them votes in etcd"
        return f"{text}; the API is then away once more" if self.plan.has_step(MOVE_ETCD) else text
