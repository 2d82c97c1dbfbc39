"""Connect to a cluster of any kind, for the commands that work on all kinds."""

from contextlib import contextmanager
lazy from collections.abc import Iterator

from scaler.model.clouds import CloudCluster
from scaler.session import session as sessions
lazy from scaler.cloud import session as cloud_session
lazy from scaler.model.inventory import Cluster


@contextmanager
def any_opened(cluster: Cluster | CloudCluster) -> Iterator[sessions.Session | cloud_session.CloudSession]:
    """Connect the clients of ``cluster``, without its lock."""
    if isinstance(cluster, CloudCluster):
        yield cloud_session.CloudSession(cluster)
        return
    with sessions.opened_with_failover(cluster) as session:
        yield session
