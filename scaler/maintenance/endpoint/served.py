"""Read the certificates that the API servers present, and check that scaler can add names to them."""

lazy from collections.abc import Iterator, Mapping, Sequence

from scaler.engine.journal import state_dir
from scaler.errors import PreflightError
from scaler.install.certificates import signer_for, survey
from scaler.maintenance.certs.planning import unusable_hosts
from scaler.maintenance.endpoint.steps.certificates import has_name, served_certificate
from scaler.model.findings import Finding
lazy from scaler.model.inventory import Cluster, Host
lazy from scaler.session.session import Session


class ServedCertificates:
    """The certificate of each master's API server, ``by_master``; None if it presents none from a file."""

    def __init__(self, session: Session, masters: Sequence[Host]) -> None:
        """Read ``masters``; raises an error if one cannot be read."""
        cluster = session.cluster.model_copy(update={"masters": tuple(masters), "etcd": ()})
        read = survey(session.ssh, session.clock, cluster, (), state_dir() / cluster.name)
        for error in read.away.values():
            raise error
        unusable_hosts(cluster, read)
        self.by_master = {master.name: served_certificate(read.found[master.name]) for master in masters}
        self._signer = signer_for(session.ssh, session.clock, cluster, read)
        self._pki_dir = cluster.settings.pki_dir

    def lacking(self, names: Mapping[str, str]) -> list[str]:
        """Return the masters whose certificate lacks their name in ``names``; raises an error if it cannot get it."""
        masters = [master for master, name in names.items() if not has_name(self.by_master[master], name)]
        for master in masters:
            certificate = self.by_master[master]
            if certificate is None or not self._signer.can_sign(certificate):
                raise PreflightError(
                    f"{master}: the API server's certificate lacks {names[master]}, "
                    "and the key of its CA is neither in pki_dir nor on a master",
                    hint=f"copy the key into {self._pki_dir}, "
                    "or install certificates with that name on all masters; nothing was changed",
                )
        return masters


def possible_outage(cluster: Cluster, lacking: Sequence[str]) -> Iterator[Finding]:
    """Yield the impact of new certificates for the masters ``lacking``, unless others serve while one restarts."""
    has_balancers = cluster.loadbalancers or cluster.settings.balancer_on_each_node
    if lacking and not (cluster.masters[1:] and has_balancers):
        yield Finding.impact(
            "api-outage",
            f"if the API server of {' or '.join(lacking)} does not reload its certificate, scaler restarts it; "
            "the API does not answer there during the restart",
        )
