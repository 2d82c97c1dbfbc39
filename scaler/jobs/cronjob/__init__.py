"""Build the Kubernetes objects that run the jobs of a cluster as CronJobs."""

from __future__ import annotations

import hashlib
import re
import shlex
from pathlib import Path
from typing import TYPE_CHECKING, Any, NamedTuple

import yaml

from scaler import __version__
from scaler.clients.kube import kubeconfig
from scaler.errors import InputError
from scaler.inventory.cloud_inventory import must_have_kubeconfig
from scaler.jobs.actions import Apply, Reboot
from scaler.jobs.cronjob import files, pod, rbac
from scaler.jobs.cronjob.own_rights import TOKEN_DIRECTORY, TOKEN_FILE
from scaler.jobs.programs import programs_of_changes
from scaler.jobs.schedule import formats, systemd, time_zones
from scaler.jobs.targets import Mail
from scaler.model.findings import Finding
from scaler.model.inventory import Cluster
from scaler.model.versions import reached

if TYPE_CHECKING:
    from collections.abc import Iterator, Sequence

    from scaler.jobs.model import NamedJob
    from scaler.jobs.service import ClusterJobs
    from scaler.model.clouds import CloudCluster

JsonObject = dict[str, Any]
_LABEL = re.compile(r"[a-z0-9]([-a-z0-9]{0,61}[a-z0-9])?")
_IMAGE = re.compile(r"[A-Za-z0-9][-._/:@A-Za-z0-9]*")
_RBAC = "rbac.authorization.k8s.io"
# To pull the image and the inventory. Without a deadline, a pod that never starts would block all later runs.
_START_SECONDS = 600
# The first versions of Kubernetes with these.
_BATCH_V1, _TIME_ZONES = "1.21", "1.25"


class CronJobOptions(NamedTuple):
    """The options of the command; ``remote`` if the pods run in another cluster than the one that they change."""

    image: str = ""
    namespace: str = ""
    repository: str = ""
    remote: bool = False
    host_network: bool | None = None


class Manifest(NamedTuple):
    """The ``objects`` for one cluster, and the ``commands`` that create the Secrets, which no manifest contains."""

    objects: Sequence[JsonObject]
    commands: Sequence[str] = ()
    findings: Sequence[Finding] = ()

    @property
    def text(self) -> str:
        """Return the objects as YAML for kubectl."""
        return yaml.dump_all(self.objects, Dumper=_Dumper, sort_keys=False, explicit_start=True, width=120)


class _Dumper(kubeconfig.KubectlDumper):
    def ignore_aliases(self, data: object) -> bool:
        del data
        return True


_Dumper.add_representer(
    str, lambda dumper, text: dumper.represent_scalar("tag:yaml.org,2002:str", text, "|" if "\n" in text else None)
)


def cronjobs(known: ClusterJobs, cluster: Cluster | CloudCluster, options: CronJobOptions) -> Manifest:
    """Return the objects for the cluster in which the jobs run; raises InputError if a pod cannot run one of them."""
    namespace, image = _namespace(known, options), options.image or f"scaler:{__version__}"
    if not _IMAGE.fullmatch(image):
        raise InputError(f"--image {image!r}: not the name of an image", hint="like registry.example.com/scaler:1")
    found = files.find(known, cluster, options.repository)
    # If this CNI does not masquerade, load balancers and hosts on standby have no route back to a pod.
    routed = isinstance(cluster, Cluster) and not options.remote and cluster.settings.cni == "routed"
    host_network = routed if options.host_network is None else options.host_network
    settings = pod.PodSettings(cluster, found, image, _jobs_name(known.cluster), options.remote, host_network)
    version = cluster.settings.kubernetes_version if isinstance(cluster, Cluster) and not options.remote else ""
    claim = {"accessModes": ["ReadWriteOnce"], "resources": {"requests": {"storage": "10Gi"}}}
    objects = [
        *_own_namespace(known, options, privileged=host_network),
        *(() if options.remote else _account(known, cluster, namespace)),
        _object("v1", "ConfigMap", pod.KUBECONFIG, namespace, data={pod.KUBECONFIG: _kubeconfig(cluster)}),
        _object("v1", "PersistentVolumeClaim", pod.STATE, namespace, spec=claim),
        *(
            _cronjob(known, named, settings, namespace, version)
            for named in known.jobs.named()
            if not _needs_ca_keys(named)
        ),
    ]
    findings = [*_limits_of_cronjobs(known, settings, version), *_missing_in_pods(known, settings)]
    if host_network and options.namespace:
        message = "the pods use the network of their node"
        findings.append(Finding.action("host-network", message, fix=f"allow that in namespace {namespace}"))
    if not options.image:
        message = f"the image is {image}, which no registry has"
        findings.append(Finding.action("no-image", message, fix="push yours, and name it with --image"))
    return Manifest(objects, [_secret_command(found, namespace)] if found.by_key else [], findings)


def _secret_command(found: files.PodFiles, namespace: str) -> str:
    """Return the shell command that creates or updates the Secret with the files that git does not have."""
    # It is plain kubectl, without the inventory's kubeconfig: the pods may run in another cluster.
    create = ["kubectl", "--namespace", namespace, "create", "secret", "generic", pod.FILES]
    create += [f"--from-file={key}={path}" for key, path in found.by_key.items()]
    create += ["--dry-run=client", "--output=yaml"]
    # Without --server-side, an annotation would have a copy of the secrets.
    apply = ["kubectl", "apply", "--server-side", "--filename=-"]
    return f"{shlex.join(create)} | {shlex.join(apply)}"


def access(known: ClusterJobs, cluster: Cluster | CloudCluster, options: CronJobOptions) -> Manifest:
    """Return the objects for ``cluster`` itself if its jobs run elsewhere: their account, its rights and its token."""
    namespace = _namespace(known, options)
    token = _object("v1", "Secret", pod.TOKEN, namespace, type="kubernetes.io/service-account-token")
    token["metadata"]["annotations"] = {"kubernetes.io/service-account.name": pod.ACCOUNT}
    return Manifest([*_own_namespace(known, options), *_account(known, cluster, namespace), token])


def _needs_ca_keys(named: NamedJob) -> bool:
    return named.job.action.needs_ca_keys


def _jobs_name(cluster: str) -> str:
    """Return the name of the namespace and the roles: a DNS label, although the cluster's name may be none."""
    name = f"scaler-jobs-{cluster}"
    digest = hashlib.sha256(cluster.encode()).hexdigest()[:8]
    return name if _LABEL.fullmatch(name) else f"{name.replace('.', '-')[:54]}-{digest}"


def _namespace(known: ClusterJobs, options: CronJobOptions) -> str:
    if options.namespace and not _LABEL.fullmatch(options.namespace):
        raise InputError(
            f"--namespace {options.namespace!r}: not the name of a namespace",
            hint="use at most 63 lower case letters, digits and '-'",
        )
    return options.namespace or _jobs_name(known.cluster)


def _own_namespace(known: ClusterJobs, options: CronJobOptions, *, privileged: bool = False) -> Iterator[JsonObject]:
    if not options.namespace:
        namespace = _object("v1", "Namespace", _jobs_name(known.cluster))
        level = {"pod-security.kubernetes.io/enforce": "privileged"} if privileged else {}
        namespace["metadata"]["labels"] = pod.LABELS | level
        yield namespace


def _object(api_version: str, kind: str, name: str, namespace: str = "", **more: object) -> JsonObject:
    metadata = {"name": name, **({"namespace": namespace} if namespace else {}), "labels": pod.LABELS}
    return {"apiVersion": api_version, "kind": kind, "metadata": metadata, **more}


def _account(known: ClusterJobs, cluster: Cluster | CloudCluster, namespace: str) -> Iterator[JsonObject]:
    yield _object("v1", "ServiceAccount", pod.ACCOUNT, namespace, automountServiceAccountToken=False)
    name, subject = _jobs_name(known.cluster), {"kind": "ServiceAccount", "name": pod.ACCOUNT, "namespace": namespace}
    for scope, rules in rbac.rules(cluster, [named.job.action for named in known.jobs.named()]).items():
        kind = "Role" if scope else "ClusterRole"
        role = {"apiGroup": _RBAC, "kind": kind, "name": name}
        yield _object(f"{_RBAC}/v1", kind, name, scope, rules=rules)
        yield _object(f"{_RBAC}/v1", f"{kind}Binding", name, scope, roleRef=role, subjects=[subject])


def _kubeconfig(cluster: Cluster | CloudCluster) -> str:
    """Return the kubeconfig of the pods. It names the server: applied to another cluster, they cannot change that."""
    if isinstance(cluster, Cluster):
        settings = cluster.settings
        local = settings.api_host in {"127.0.0.1", "::1", "localhost"}
        endpoint = settings.endpoint_for(cluster.masters[0], master=True) if local else settings.api_endpoint
        server = {"server": f"https://{endpoint}", "certificate-authority": f"{TOKEN_DIRECTORY}/ca.crt"}
    else:
        must_have_kubeconfig(cluster)
        own = kubeconfig.read(cluster.settings.admin_kubeconfig)
        server = {"server": own.server, "certificate-authority-data": own.ca_data}
        server |= {"tls-server-name": own.server_name} if own.server_name else {}
    return kubeconfig.render_for(server, {"tokenFile": TOKEN_FILE}).decode()


def _cronjob(
    known: ClusterJobs, named: NamedJob, settings: pod.PodSettings, namespace: str, version: str
) -> JsonObject:
    job, has_zones = named.job, not version or reached(version, _TIME_ZONES)
    try:
        due = formats.for_kubernetes(job.schedule)
    except InputError as e:
        hint = e.hint or "change its schedule, or install the jobs as systemd timers"
        raise InputError(f"{known.path}: jobs.{named.name}: {e.message}", hint=hint) from e
    if not has_zones and named.time_zone not in time_zones.UTC_NAMES:
        raise InputError(
            f"{known.path}: jobs.{named.name}: its time zone is {named.time_zone}, and CronJobs have one from "
            f"Kubernetes {_TIME_ZONES} on; the cluster has {version}",
            hint="set time_zone: UTC, or run the jobs in a newer cluster with --remote",
        )
    deadline = job.extra_wait + pod.grace_seconds(job) + _START_SECONDS
    spec = {
        "schedule": due,
        **({"timeZone": named.time_zone} if has_zones else {}),
        "suspend": not job.enabled,
        "concurrencyPolicy": "Forbid",
        **({"startingDeadlineSeconds": int(systemd.TIMER_DELAY.total_seconds())} if job.missed == "skip" else {}),
        "successfulJobsHistoryLimit": 3,
        "failedJobsHistoryLimit": 5,
        "jobTemplate": {
            "spec": {"backoffLimit": 0, "activeDeadlineSeconds": deadline, "template": pod.template(settings, named)}
        },
    }
    api_version = "batch/v1" if not version or reached(version, _BATCH_V1) else "batch/v1beta1"
    return _object(api_version, "CronJob", named.name, namespace, spec=spec)


def _repository_findings(repository: files.Repository, admin_kubeconfig: Path) -> Iterator[Finding]:
    if not re.match(r"[^/]+:", repository.url.removeprefix("file:")):
        message = f"the repository {repository.url} is a directory"
        yield Finding.action("local-repository", message, fix="name one that pods can reach with --repository")
    if not repository.is_pushed:
        message = f"the pods use the branch {repository.branch} of the remote, and the inventory here differs from it"
        yield Finding.action("inventory-not-pushed", message, fix="commit the inventory, and push it")
    if admin_kubeconfig in repository.tracked:
        message = f"{admin_kubeconfig} is in git, so the pods use it in place of their service account"
        yield Finding.action("kubeconfig-in-git", message, fix=f"git rm --cached {shlex.quote(str(admin_kubeconfig))}")


def _limits_of_cronjobs(known: ClusterJobs, settings: pod.PodSettings, version: str) -> Iterator[Finding]:
    """Yield what a timer can do, and a CronJob cannot."""
    jobs = known.jobs.named()
    for named in filter(_needs_ca_keys, jobs):
        yield Finding.action(
            "no-cronjob",
            f"job {named.name} has no CronJob, since a renewal needs the keys of the CAs and replaces the admin "
            "kubeconfig",
            fix=f"schedule it on the machine that has them: scaler job run {named.name} --scheduled",
        )
    actions = {named.name: named.job.action for named in jobs if named.job.action.changes}
    draining = [name for name, action in actions.items() if isinstance(action, Reboot | Apply)]
    if draining and not settings.remote:
        message = f"job {draining[0]} cannot drain the node that its own pod is on"
        yield Finding.action("drains-own-node", message, fix="run it elsewhere with --remote")
    if version and not reached(version, _TIME_ZONES):
        message = f"Kubernetes {version} reads schedules in the time zone of kube-controller-manager"
        yield Finding.action("schedule-time-zone", message, fix="make sure that this is UTC")
    if known.jobs.metrics:
        message = "a pod cannot write metrics for node_exporter"
        yield Finding.action("no-metrics", message, fix="alert on the CronJobs with kube-state-metrics")
    if delayed := [named.name for named in jobs if named.job.random_delay]:
        yield Finding.note("no-random-delay", f"a CronJob has no random_delay: {', '.join(delayed)}")


def _missing_in_pods(known: ClusterJobs, settings: pod.PodSettings) -> Iterator[Finding]:
    """Yield what this machine has, and a pod only after further steps."""
    cluster, repository, jobs = settings.cluster, settings.files.repository, known.jobs.named()
    for store in {settings.store(named.job) for named in jobs} - {""}:
        fix = f"set it to a mirror, or create the PersistentVolumeClaim {pod.STORE} with a copy of it"
        yield Finding.action("local-binaries", f"binaries is the directory {store}", fix=fix)
    yield from _repository_findings(repository, cluster.settings.admin_kubeconfig) if repository else ()
    if missing := [str(path) for path in settings.files.by_key.values() if not path.is_file()]:
        message = f"the Secret {pod.FILES} needs files that this machine lacks: {', '.join(missing)}"
        yield Finding.action("missing-files", message, fix="create the Secret on a machine that has them")
    targets = [target for named in jobs for target in named.notify]
    for name in sorted({each.credential for target in targets for each in target.secrets if each.credential}):
        if name not in settings.files.by_key:
            fix = f"add it to the Secret {pod.FILES}, as the key {name}"
            yield Finding.action("missing-credential", f"the pods lack the credential {name}", fix=fix)
    if programs := list(_programs(cluster, jobs)):
        message = f"the jobs run other programs: {', '.join(dict.fromkeys(programs))}"
        yield Finding.action("missing-programs", message, fix="add them to the image")


def _programs(cluster: Cluster | CloudCluster, jobs: Sequence[NamedJob]) -> Iterator[str]:
    """Yield the programs that the jobs run, except those in the inventory's directory."""
    yield from (str(target.sendmail) for named in jobs for target in named.notify if isinstance(target, Mail))
    yield from (named.job.guards.no_alert[0] for named in jobs if named.job.guards.no_alert)
    if any(named.job.action.changes for named in jobs):
        yield from (each for each, _ in programs_of_changes(cluster) if Path(each).is_absolute() or "/" not in each)
        hosts = cluster.hosts().values() if isinstance(cluster, Cluster) else ()
        if any(host.power and host.power.power == "redfish" for host in hosts):
            yield "the extra redfish"
