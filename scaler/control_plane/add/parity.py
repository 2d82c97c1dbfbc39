"""Refuse new masters and etcd members that would differ from the running ones."""

from __future__ import annotations

from typing import TYPE_CHECKING

from scaler.clients.probes.etcd_data import QUOTA_BYTES
from scaler.clients.probes.running import APISERVER, ETCD
from scaler.control_plane.etcd import health as etcd_health
from scaler.errors import PreflightError
from scaler.install import credentials
from scaler.install.masters import COMPONENTS, Addition, Group
from scaler.model.findings import Finding
from scaler.preflight.parity import compare, setups, sources
from scaler.preflight.parity.compare import Comparison
from scaler.preflight.parity.remedies import Remedies

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.model.inventory import Cluster, Host
    from scaler.preflight.parity.compare import SettingDifference
    from scaler.preflight.parity.setups import Setup
    from scaler.session.session import Session

    # The differences of one host from another, by the names of both.
    _Differences = dict[tuple[str, str], list[SettingDifference]]

_SAN_VARIABLES = {APISERVER: "kube_apiserver_cert_sans", ETCD: "etcd_cert_sans"}


class RunningHosts:
    """The running hosts that new ones in the group ``becomes`` must equal; ``lost`` ones are not read."""

    def __init__(self, session: Session, becomes: Group, lost: Sequence[Host] = ()) -> None:
        """Read the setup of each host in the group ``becomes``; raise PreflightError if a master runs no API server."""
        cluster = session.cluster
        self._session = session
        self._group = becomes
        self._runs_etcd = becomes == "etcd" or cluster.has_stacked_etcd
        master_components = tuple(COMPONENTS)
        components: tuple[str, ...] = master_components if becomes == "masters" else ()
        if self._runs_etcd:
            components += (ETCD,)
        running_hosts = cluster.masters if becomes == "masters" else cluster.etcd
        leaving = setups.leaving_hosts(cluster, running_hosts)
        staying = [host for host in running_hosts if host not in leaving]
        self._running_setups = setups.read_all(session.ssh, staying, components)
        if becomes == "masters":
            _must_run_api_servers(self._running_setups)
        # A lost host cannot be read, but the comparison must still recognise its name and address.
        lost_setups = [setups.Setup(host, setups.ControlPlaneSettings()) for host in (*lost, *leaving)]
        self._running_and_lost_setups = [*self._running_setups, *lost_setups]
        self._comparison = Comparison(self._running_and_lost_setups, cluster.settings.control_plane_may_differ)
        self._etcd_quotas = etcd_health.read_quotas(session.etcd) if self._runs_etcd else {}

    def addition_of(self, new: Sequence[Host]) -> Addition:
        """Return an Addition: the ``new`` hosts, and the settings that they inherit from the running hosts.

        These are the files of each component, the quota of etcd, and the shared SANs of the serving certificates.
        A SAN is shared if it is not a host's own name or address, such as the name of the API endpoint.
        """
        # A certificate is identified by the flag that names its file, such as --tls-cert-file.
        sans_by_flag = {}
        for flag, shared_sans in self._comparison.shared_names().items():
            sans_by_flag[flag] = (*shared_sans, *credentials.extra_sans(self._session.cluster, flag))
        if next_name := self._session.planning.next_endpoint_name:
            sans_by_flag["--tls-cert-file"] = (*sans_by_flag.get("--tls-cert-file", ()), next_name)
        # The running hosts must have equal settings, so the first one stands for all.
        first_setup = self._running_setups[0]
        running_components = first_setup.found.processes
        files = {component: _compared_files(first_setup, component) for component in running_components}
        quota = etcd_health.largest_quota(self._etcd_quotas.values())
        is_etcd_default = quota == QUOTA_BYTES
        if is_etcd_default:
            # 0 leaves the quota unset on the new members, which then use the default too.
            quota = 0
        planning = self._session.planning
        return Addition(
            new,
            self._group,
            names=sans_by_flag,
            files=files,
            quota=quota,
            precedes_etcd_move=planning.earlier_rounds.moves_etcd,
            replaced_certificates=planning.replaced_certificates,
        )

    def check(self, addition: Addition) -> list[Finding]:
        """Raise PreflightError if the settings of the running and the new hosts would differ; else return warnings."""
        installer = self._session.installer.masters
        predicted_setups = [
            installer.predict_setup(self._session, addition, host, self._running_setups) for host in addition.hosts
        ]
        differences, remedies, settings_to_keep = self._describe_differences(predicted_setups)
        if not addition.hosts:
            # Only the running hosts were compared, as during adoption: the caller judges their differences.
            fix = "make the hosts equal, or add the setting to control_plane_may_differ"
            return [Finding.action("control-plane-differs", line, fix=fix) for line in differences]
        if differences:
            raise _parity_error(differences, remedies, settings_to_keep)
        if self._runs_etcd:
            sources.must_be_accepted(
                self._session.ssh, self._session.cluster, [*self._running_setups, *predicted_setups]
            )
        return [*self._missing_san_warnings(), *self._quota_warnings(addition.hosts)]

    def _describe_differences(self, planned: Sequence[Setup]) -> tuple[list[str], Remedies, list[str]]:
        """Describe the differences among the running and the ``planned`` hosts.

        Each setting is compared with a reference: the running host that most likely has the intended value.
        Returns a line for each difference, advice on making the hosts equal, and a "SETTING as on HOST" per setting.
        """
        lines: list[str] = []
        remedies = Remedies(self._session.cluster)
        settings_to_keep = []
        differences_by_setting = self._find_differences(planned)
        for component, setting in sorted(differences_by_setting):
            if self._session.planning.earlier_rounds.reconfigures(component):
                continue
            differences_by_pair = differences_by_setting[component, setting]
            reference = self._choose_reference(component, setting, differences_by_pair, planned)
            for setup in (*self._running_setups, *planned):
                host_pair = (setup.host.name, reference.host.name)
                differences = differences_by_pair.get(host_pair)
                if differences:
                    lines += [str(difference) for difference in differences]
                    remedies.add(setup, reference, component, setting)
            settings_to_keep.append(f"{setting} as on {reference.host.name}")
        return lines, remedies, settings_to_keep

    def _find_differences(self, planned: Sequence[Setup]) -> dict[tuple[str, str], _Differences]:
        """Compare each running or ``planned`` host with each other running host.

        Returns the differences, grouped first by (component, setting) and then by the pair of host names.
        """
        may_differ = self._session.cluster.settings.control_plane_may_differ
        comparison = Comparison([*self._running_and_lost_setups, *planned], may_differ)
        differences_by_setting: dict[tuple[str, str], _Differences] = {}
        for setup in (*self._running_setups, *planned):
            is_new_host = setup.planned
            for running in self._running_setups:
                if setup is running:
                    continue
                host_pair = (setup.host.name, running.host.name)
                for difference in comparison.differences(setup, running, new=is_new_host):
                    setting_key = (difference.component, difference.setting)
                    differences_by_pair = differences_by_setting.setdefault(setting_key, {})
                    differences_by_pair.setdefault(host_pair, []).append(difference)
        return differences_by_setting

    def _choose_reference(
        self, component: str, setting: str, differences_by_pair: _Differences, planned: Sequence[Setup]
    ) -> Setup:
        """Return the running host whose value of ``setting`` is most likely the intended one."""
        from_templates = [setup.host.name for setup in planned if setup.from_variables]

        def rank(setup: Setup) -> tuple[bool, bool, float]:
            """Prefer a host that has the setting, then a value that was set by hand, then the newest file."""
            is_set = setting in setup.settings(component)
            # A value that differs from the result of scaler's templates was set by hand.
            is_set_by_hand = any((name, setup.host.name) in differences_by_pair for name in from_templates)
            paths = compare.compared_files(setup, component, setting)
            modified_times = [setup.found.files[path].modified for path in paths]
            return is_set, is_set_by_hand, max(modified_times, default=0)

        # A difference can have one direction only, like a name that a certificate lacks.
        # So only a host from which another one differs is a candidate.
        candidate_names = {running_name for _, running_name in differences_by_pair}
        candidates = [setup for setup in self._running_setups if setup.host.name in candidate_names]
        return max(candidates, key=rank)

    def _missing_san_warnings(self) -> Iterator[Finding]:
        """Yield a warning for each serving certificate of a running host that lacks SANs which new hosts get."""
        cluster = self._session.cluster
        # New hosts get every shared SAN of the running hosts: each SAN that is not a host's own name or address.
        sans_on_any_host = self._comparison.shared_names()
        optional_sans = _optional_sans(cluster)
        for setup in self._running_setups:
            sans_on_this_host = self._comparison.shared_names([setup])
            # A certificate is identified by the flag that names its file, such as --tls-cert-file.
            for flag, component in compare.SERVING.items():
                expected = set(sans_on_any_host[flag]) - optional_sans
                expected.update(credentials.extra_sans(cluster, flag))
                present = set(sans_on_this_host[flag])
                missing = sorted(expected - present)
                # No SAN is present if, for example, the host does not run this component.
                has_shared_sans = bool(present)
                if has_shared_sans and missing:
                    yield Finding.action(
                        "certificate-lacks-names",
                        f"the certificate in {flag} of {component} lacks {', '.join(missing)}, which new hosts get",
                        fix=f"list them in {_SAN_VARIABLES[component]}, then run: "
                        f"scaler certs renew --all {setup.host.name}",
                        subject=setup.host.name,
                    )

    def _quota_warnings(self, new: Sequence[Host]) -> Iterator[Finding]:
        """Yield a warning if the members have different quotas.

        Raises PreflightError if a ``new`` member would get a smaller quota than the largest of the running members.
        """
        if not self._etcd_quotas or self._session.planning.earlier_rounds.reconfigures(ETCD):
            return
        installer = self._session.installer.masters
        quotas = dict(self._etcd_quotas)
        largest = etcd_health.largest_quota(quotas.values())
        for host in new:
            new_quota = installer.configured_quota(self._session.cluster, host) or largest
            if _is_smaller_quota(new_quota, than=largest):
                raise PreflightError(
                    f"etcd {compare.QUOTA}: the running members have {largest}, {host.name} would get {new_quota}",
                    hint="remove quota-backend-bytes from etcd_config: a new member then gets the running members' "
                    "quota; nothing was changed",
                )
            quotas[host.name] = new_quota
        if len(set(quotas.values())) > 1:
            listing = ", ".join(f"{name} {quota}" for name, quota in quotas.items())
            yield Finding.action(
                "etcd-quotas-differ",
                f"etcd's members differ in quota-backend-bytes ({listing}): writes stop when the smallest is reached",
                fix="give all members the same quota",
            )


def _must_run_api_servers(masters: Sequence[Setup]) -> None:
    """Raise PreflightError if one of ``masters`` has no process of the API server."""
    stopped = [master.host.name for master in masters if APISERVER not in master.found.processes]
    if stopped:
        raise PreflightError(
            "\n".join(f"{name}: no API server runs there" for name in stopped),
            hint=f"start it there (systemctl start {APISERVER}), or remove that master; nothing was changed",
        )


def _compared_files(setup: Setup, component: str) -> frozenset[str]:
    """Return the files that the settings of ``component`` name, and that are compared between hosts."""
    paths: set[str] = set()
    for setting in setup.settings(component):
        paths.update(compare.compared_files(setup, component, setting))
    return frozenset(paths)


def _is_smaller_quota(quota: int, *, than: int) -> bool:
    """Return whether ``quota`` is the smaller of two etcd quotas; a negative quota means no limit, so "<" is wrong."""
    larger_quota = etcd_health.largest_quota([quota, than])
    return quota != larger_quota


def _optional_sans(cluster: Cluster) -> set[str]:
    """Return the SANs that a serving certificate may lack: the names and addresses of load balancers.

    A load balancer may have been added after the certificate was issued.
    """
    sans: set[str] = set()
    for balancer in cluster.loadbalancers:
        sans.update(balancer.aliases)
    # The name of the API endpoint is always required.
    sans.discard(cluster.settings.api_host)
    return sans


def _parity_error(differences: Sequence[str], remedies: Remedies, settings_to_keep: Sequence[str]) -> PreflightError:
    """Return the error that lists each of the ``differences`` once, with a hint on how to make the hosts equal."""
    message = "\n".join(dict.fromkeys(differences))
    to_keep = ", ".join(dict.fromkeys(settings_to_keep))
    hint_lines = [
        f"nothing was changed. Keep {to_keep}:",
        *remedies.lines(),
        "If a difference is intended, add the setting or the name to control_plane_may_differ.",
    ]
    cluster = remedies.cluster
    if not cluster.settings.adopted and cluster.listed is None:
        hint_lines.append("If you have changed the inventory, give the running hosts its settings first: scaler apply")
    return PreflightError(message, hint="\n".join(hint_lines))
