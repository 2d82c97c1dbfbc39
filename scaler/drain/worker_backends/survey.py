"""Read the sections of all load balancers while a command does other work, and describe what is wrong with them."""

from __future__ import annotations

from concurrent.futures import wait
from functools import partial
from typing import TYPE_CHECKING

from scaler.clients.parallel import in_background
from scaler.clients.timeouts import scaled
from scaler.drain.traffic.backends import DOWN_BALANCERS
from scaler.errors import PreflightError, ScalerError, StepError, UnreachableError
from scaler.inventory import installers
from scaler.model.run_state import RunState
from scaler.model.summaries import host_list, shown
from scaler.network.worker_backends import edits, sections

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence
    from concurrent.futures import Future

    from scaler.clients.ssh import Ssh
    from scaler.model.inventory import Cluster, Host
    from scaler.model.worker_backends import WorkerBackend
    from scaler.network.worker_backends.sections import ServerSection

SECONDS = 15.0


class SectionSurvey:
    """After ``finish``, it has the ``sections`` of the load balancers, and in ``down`` the error of each other one.

    Only ``sections.is_down`` shows whether such a load balancer is really down.
    """

    def __init__(self, down: dict[str, ScalerError]) -> None:
        self._readings: dict[str, Future[list[ServerSection] | ScalerError]] = {}
        self.sections: list[ServerSection] = []
        self.down = down

    def start(self, ssh: Ssh, cluster: Cluster) -> None:
        """Begin to read in the background, unless that has begun."""
        balancers = list(cluster.loadbalancers)
        for entry in cluster.settings.worker_backends:
            balancers += cluster.balancers_of(entry)
        for host in balancers:
            if host.name not in self._readings:
                self._readings[host.name] = in_background(partial(sections.read, ssh, cluster, host))

    def finish(self, ssh: Ssh, cluster: Cluster, seconds: float = SECONDS) -> None:
        """Wait for the load balancers, for at most ``seconds``."""
        self.start(ssh, cluster)
        wait([reading for name, reading in self._readings.items() if name not in self.down], scaled(seconds))
        self.sections = []
        self.down.clear()
        for name, reading in self._readings.items():
            result = reading.result() if reading.done() else UnreachableError(f"{name}: no answer")
            if isinstance(result, ScalerError):
                self.down[name] = result
            else:
                self.sections += result

    @property
    def managed(self) -> list[ServerSection]:
        """The sections whose lines scaler keeps."""
        return [section for section in self.sections if section.is_managed]

    def unnamed(self, hosts: Sequence[Host]) -> list[ServerSection]:
        """Return the sections that list one of ``hosts``, and are not in ``worker_backends``."""
        return [section for section in self.sections if not section.entry and section.listed(hosts)]

    def missing(self, cluster: Cluster, entry: WorkerBackend) -> Iterator[PreflightError]:
        """Yield an error for each load balancer of ``entry`` that lacks its section."""
        where = f" in {entry.file}" if entry.file else ""
        for host in cluster.balancers_of(entry):
            of_host = [section for section in self.sections if section.balancer.name == host.name]
            if host.name not in self.down and all(section.entry != entry for section in of_host):
                others = ", ".join(f"{section.name} in {section.path}" for section in of_host)
                yield PreflightError(
                    f"worker_backends: the load balancer on {host.name} has no section {entry.section} for workers"
                    f"{where}; it has: {others or 'none'}",
                    hint=f"correct section, hosts or file in worker_backends, or the configuration on {host.name}",
                )

    def must_match(self, cluster: Cluster) -> None:
        """Raise PreflightError for a wrong entry, or a managed section that cannot be edited."""
        for entry in cluster.settings.managed_backends:
            _must_have_hosts(cluster, entry)
            # A new host of the group has no section yet, which must not stop all changes of workers.
            is_found_in_group = not entry.hosts and any(section.entry == entry for section in self.sections)
            if not is_found_in_group and (error := next(self.missing(cluster, entry), None)):
                raise error
        for section in self.managed:
            try:
                edits.must_be_editable(section)
            except StepError as error:
                raise PreflightError(error.message, hint=error.hint) from error

    def describe_unnamed(self, cluster: Cluster, hosts: Sequence[Host]) -> Iterator[tuple[str, str]]:
        """Yield a message for each ``unnamed`` section, with the one next step for all of them.

        Load balancers that agree share a message.
        """
        unnamed = self.unnamed(hosts)
        alike: dict[tuple[str, str], list[ServerSection]] = {}
        for section in unnamed:
            listed = shown(host_list(host.name for host in section.listed(hosts)))
            alike.setdefault((section.name, listed), []).append(section)
        for (name, listed), found in alike.items():
            balancers = ", ".join(dict.fromkeys(section.balancer.name for section in found))
            message = f"section {name} on {balancers} lists {listed}, and scaler does not update it"
            yield message, self.advice(cluster, unnamed)

    def advice(self, cluster: Cluster, unnamed: Sequence[ServerSection]) -> str:
        """Return how the ``unnamed`` sections can follow the workers."""
        entries = []
        for name in dict.fromkeys(section.name for section in unnamed):
            having = {section.balancer.name for section in self.sections if section.name == name}
            is_on_all = having.union(self.down) == {host.name for host in cluster.loadbalancers}
            hosts = "" if is_on_all else f", hosts: [{', '.join(sorted(having))}]"
            entries.append(f"{{section: {name}{hosts}}}")
        edit = f"put into group_vars/all.yml: worker_backends: [{', '.join(entries)}]"
        if cluster.settings.worker_backends:
            edit = f"add to the list worker_backends in the inventory: {', '.join(entries)}"
        advice = f"{edit}; add managed: false to an entry if you or a hook keep its lines"
        tool = installers.tool_of(cluster)
        command = tool.backends_command({section.path for section in unnamed}, cluster.settings) if tool else ""
        return f"{advice}, for example with: {command}" if command else advice


# The survey of the current plan; the run leaves out the load balancers that it has found down.
SURVEY = RunState[SectionSurvey](lambda planning: SectionSurvey(planning[DOWN_BALANCERS]))


def _must_have_hosts(cluster: Cluster, entry: WorkerBackend) -> None:
    """Refuse unknown hosts here, and not in the inventory: that must stay valid after a load balancer's removal."""
    about = f"worker_backends: section {entry.section}"
    hint = "list the load balancers in any group of the inventory, and name them in the entry: hosts: [NAME]"
    for name in entry.hosts:
        if not cluster.balancers_of(entry.model_copy(update={"hosts": (name,)})):
            raise PreflightError(f"{about}: {name} is no host of {cluster.hosts_file}", hint=hint)
    if not (cluster.listed or cluster).balancers_of(entry):
        raise PreflightError(f"{about} has no hosts, and the group loadbalancers is empty", hint=hint)
