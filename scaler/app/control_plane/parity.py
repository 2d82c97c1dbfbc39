"""Refuse new masters and etcd members that would differ from the running ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.errors import PreflightError
from scaler.facts.running import APISERVER, ETCD
from scaler.install import credentials
from scaler.install.masters import COMPONENTS, Addition, Group
from scaler.preflight.parity import compare, setups
from scaler.preflight.parity.compare import Comparison
from scaler.preflight.parity.remedies import Remedies
from scaler.steps.etcd import health as etcd_health

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.app.session import Session
    from scaler.model.inventory import Host
    from scaler.preflight.parity.compare import SettingDifference
    from scaler.preflight.parity.setups import Setup


class RunningHosts:
    """The running hosts that new ones in the group ``becomes`` must equal; ``lost`` ones are not read."""

    def __init__(self, session: Session, becomes: Group, lost: Sequence[Host] = ()) -> None:
        cluster = session.cluster
        self._session, self._group = session, becomes
        etcd_only = becomes == "etcd"
        with_etcd = etcd_only or cluster.own_etcd
        components = (*(() if etcd_only else COMPONENTS), *((ETCD,) if with_etcd else ()))
        self._setups = setups.read_all(session.ssh, getattr(cluster, becomes), components)
        down = [each.host.name for each in self._setups if APISERVER not in each.found.processes]
        if down and not etcd_only:
            raise PreflightError(
                "\n".join(f"{name}: no API server runs there" for name in down),
                hint=f"start it there (systemctl start {APISERVER}), or remove that master; nothing was changed",
            )
        self._known = [*self._setups, *(setups.Setup(host, setups.ControlPlaneSettings()) for host in lost)]
        self._comparison = Comparison(self._known, cluster.settings.control_plane_may_differ)
        self._quotas = etcd_health.read_quotas(session.etcd) if with_etcd else {}

    @property
    def profile(self) -> str:
        """The profile that new hosts get from scaler's roles."""
        return setups.profile(self._setups)

    def addition_of(self, new: Sequence[Host]) -> Addition:
        """Return the ``new`` hosts with what they need from all running ones."""
        first, names = self._setups[0], self._comparison.shared_names()
        quota = etcd_health.largest_quota(self._quotas.values())
        return Addition(
            hosts=new,
            group=self._group,
            names={
                flag: (*found, *credentials.extra_sans(self._session.cluster, flag)) for flag, found in names.items()
            },
            files={
                name: frozenset(
                    path for each in first.settings(name) for path in compare.compared_files(first, name, each)
                )
                for name in first.found.processes
            },
            quota=0 if quota == etcd_health.QUOTA_BYTES else quota,
        )

    def check(self, addition: Addition) -> list[str]:
        """Raise PreflightError if the new hosts cannot equal all running ones; return warnings."""
        session, new = self._session, addition.hosts
        hosts = [session.installer.masters.predict_setup(session, addition, host, self._setups) for host in new]
        comparison = Comparison([*self._known, *hosts], self._session.cluster.settings.control_plane_may_differ)
        everyone = [*self._setups, *hosts]
        table = {
            (one.host.name, other.host.name): list(comparison.differences(one, other, new=one.planned))
            for one in everyone
            for other in self._setups
            if one is not other
        }
        lines, remedies, kept_on = list[str](), Remedies(self._session.cluster), list[str]()
        for key in sorted({each[:2] for found in table.values() for each in found}):
            differing = {pair: [each for each in found if each[:2] == key] for pair, found in table.items()}
            kept = self._intended(key, differing, hosts)
            for one in (each for each in everyone if differing.get((each.host.name, kept.host.name))):
                lines += map(str, differing[one.host.name, kept.host.name])
                remedies.add(one, kept, *key)
            kept_on.append(f"{key[1]} as on {kept.host.name}")
        if lines and new:
            raise PreflightError(
                "\n".join(dict.fromkeys(lines)),
                hint="\n".join(
                    [
                        f"nothing was changed. Keep {', '.join(dict.fromkeys(kept_on))}:",
                        *remedies.lines(),
                        "If a difference is intended, add the setting or the name to control_plane_may_differ.",
                    ]
                ),
            )
        return [*lines, *self._name_warnings(), *self._quota_warnings(new)] if new else lines

    def _intended(
        self, key: tuple[str, str], differing: dict[tuple[str, str], list[SettingDifference]], new: Sequence[Setup]
    ) -> Setup:
        """Return the host whose setting is most likely the intended one: set at all, by hand, and last."""
        by_roles = [each for each in new if each.from_variables]

        def rank(setup: Setup) -> tuple[bool, bool, float]:
            by_hand = any(differing[each.host.name, setup.host.name] for each in by_roles)
            times = [setup.found.files[path].modified for path in compare.compared_files(setup, *key)]
            return key[1] in setup.settings(key[0]), by_hand, max(times, default=0)

        # A difference can have one direction only, like a name that a certificate lacks.
        return max(
            (each for each in self._setups if any(v for k, v in differing.items() if k[1] == each.host.name)), key=rank
        )

    def _name_warnings(self) -> Iterator[str]:
        cluster, shared = self._session.cluster, self._comparison.shared_names()
        # Running masters do not get the names of later load balancers, only the endpoint's name.
        optional = {name for host in cluster.loadbalancers for name in host.aliases} - {cluster.settings.api_host}
        for setup in self._setups:
            own = self._comparison.shared_names([setup])
            for flag, component in compare.SERVING.items():
                missing = sorted(
                    {*(set(shared[flag]) - optional), *credentials.extra_sans(cluster, flag)} - set(own[flag])
                )
                if own[flag] and missing:
                    yield (
                        f"{setup.host.name}: the certificate in {flag} of {component} lacks {', '.join(missing)}, "
                        "which new hosts get"
                    )

    def _quota_warnings(self, new: Sequence[Host]) -> Iterator[str]:
        """Yield a warning if the members have different quotas; raises PreflightError if a new one would have less."""
        quotas, cluster = dict(self._quotas), self._session.cluster
        largest = etcd_health.largest_quota(quotas.values())
        for host in new if quotas else ():
            own = quotas[host.name] = self._session.installer.masters.configured_quota(cluster, host) or largest
            if etcd_health.largest_quota([own, largest]) != own:
                raise PreflightError(
                    f"etcd {compare.QUOTA}: the running members have {largest}, {host.name} would get {own}",
                    hint="remove quota-backend-bytes from etcd_config: a new member then gets the running members' "
                    "quota; nothing was changed",
                )
        if len(set(quotas.values())) > 1:
            each = ", ".join(f"{name} {quota}" for name, quota in quotas.items())
            yield f"etcd's members differ in quota-backend-bytes ({each}): writes stop when the smallest is reached"
