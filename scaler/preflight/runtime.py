"""Check the container runtime, and that it can pull images."""

from __future__ import annotations

from http import HTTPStatus
from typing import TYPE_CHECKING

from scaler.errors import InputError
from scaler.inventory import role_files
from scaler.model import versions
from scaler.model.docker import DAEMON_JSON, Docker, docker_of
from scaler.model.findings import Finding, FindingKind
from scaler.model.versions import facts
from scaler.preflight import Check, HostFinding, NewHost, unmet_unless

if TYPE_CHECKING:
    from collections.abc import Iterator

    from scaler.model.worker_model import WorkerModel

# AppArmor includes this profile since 4.0; Ubuntu had it earlier.
RUNC_PROFILE = "/etc/apparmor.d/runc"


def _check_runtime(subject: NewHost) -> Iterator[Finding]:
    """Check that the host will have a container runtime that works with its kubelet, cgroups and glibc."""
    settings, model = subject.cluster.settings, subject.model
    yield from _glibc(subject)
    yield from _inputs(subject)
    if not subject.gets_own_files and (settings.containerd_proxy or settings.registry_mirrors):
        yield Finding.action(
            "variable-ignored",
            "the runtime is configured as on the existing nodes: containerd_proxy and registry_mirrors have no effect",
            fix="delete them, and set them in the files of the existing nodes",
        )
    if model and (docker := docker_of(model, settings.kubernetes_version)):
        yield from _docker_version(subject, model, docker)
        yield from _docker_daemon(subject, model, docker)
        return
    if model and not (subject.facts.containerd and model.path_of("containerd") in model.packages):
        # It gets the runtime of the reference node.
        return
    distribution = settings.runtime_source == "distribution"
    version = subject.facts.containerd if distribution else settings.containerd_version or ""
    if not version:
        install = subject.system.install_command("containerd")
        yield HostFinding(
            FindingKind.unmet,
            "runtime-missing",
            "containerd is not installed",
            f"{install}; or set runtime_source: store",
            preparation=subject.system.installation("containerd"),
        )
        return
    if not versions.parts(version):
        yield Finding.unmet(
            "runtime-broken", "containerd --version prints no version", fix="repair or reinstall containerd on the host"
        )
        return
    refused = list(_out_of_bounds(subject, version, distribution=distribution))
    yield from refused or _within_bounds(subject, version, distribution=distribution)


def _inputs(subject: NewHost) -> Iterator[Finding]:
    """Check that the host can get its containerd_config, registries and worker_files."""
    if not subject.gets_own_files:
        for name in filter(subject.variables.get, ("containerd_config", "registries", "worker_files")):
            yield Finding.action(
                "variable-ignored",
                f"{name} is ignored: the host gets the files of an existing one",
                fix="delete it, and change the worker model or the files of the existing masters",
            )
        return
    try:
        role_files.check_node_inputs(subject.cluster, subject.host, master=subject.becomes != "workers")
    except InputError as error:
        yield Finding.unmet("invalid-runtime-settings", error.message, fix=error.hint)


def _docker_version(subject: NewHost, model: WorkerModel, docker: Docker) -> Iterator[Finding]:
    """Check the Docker that the host will run: its own package, or a copy of the reference node's."""
    # The reference node may have left the cluster.
    nodes = sorted(subject.state.nodes, key=lambda node: node.name != model.reference)
    reported = (node.status.info.runtime_version.partition("docker://")[2] for node in nodes)
    usual = next(filter(None, reported), "")
    version = subject.facts.docker.version if docker.packaged else usual
    release = versions.parts(version)[:2]
    if not release:
        # The check "model" reports a missing package.
        return
    remedy = f"install Docker {usual}" if usual else "install the Docker of the other nodes"
    if subject.facts.cgroup > 1 and release < (20, 10):
        yield Finding.unmet(
            "runtime-without-cgroup-v2",
            f"has cgroup v2, which Docker {version} does not support",
            fix="use Docker 20.10 or newer, or boot the host with systemd.unified_cgroup_hierarchy=0",
        )
    elif release == versions.parts(usual)[:2]:
        return
    elif release < (1, 13):
        yield Finding.unmet(
            "runtime-too-old", f"Docker {version} is too old for the kubelet, 1.13.1 is needed", fix=remedy
        )
    elif docker.dockershim and (29, 0) <= release < (29, 3):
        yield Finding.unmet(
            "runtime-too-new",
            f"Docker {version} needs clients with API 1.44; the kubelet's dockershim is older",
            fix=remedy,
        )
    elif usual:
        yield Finding.note("runtime-version-differs", f"has Docker {version}, and the other nodes have {usual}")


def _docker_daemon(subject: NewHost, model: WorkerModel, docker: Docker) -> Iterator[Finding]:
    """Check that Docker will have the kubelet's cgroup driver, and name containers that its restart may stop."""
    found, replaced = subject.facts.docker, DAEMON_JSON in model.files
    default = "systemd" if subject.facts.cgroup > 1 else "cgroupfs"
    driver = docker.cgroup_driver or ("" if replaced else found.cgroup_driver) or default
    if driver != docker.kubelet_cgroup_driver:
        yield Finding(
            # The dockershim does not start then. cri-dockerd does.
            unmet_unless(not docker.dockershim, FindingKind.action),
            "cgroup-driver-differs",
            f"Docker would use the cgroup driver {driver} there, and the kubelet {docker.kubelet_cgroup_driver}",
            f'set "exec-opts": ["native.cgroupdriver={docker.kubelet_cgroup_driver}"] in {DAEMON_JSON} of '
            + ("the workers and of the worker model" if replaced else "the host"),
        )
    if found.containers and subject.state.node(subject.host.name) is None:
        yield Finding.impact(
            "docker-restarts", f"the join restarts Docker, which may stop its running containers ({found.containers})"
        )


def _glibc(subject: NewHost) -> Iterator[Finding]:
    has, model = subject.facts.glibc, subject.model
    for name, needed in subject.glibc.items():
        if not has or versions.parts(has) >= versions.parts(needed):
            continue
        if model:
            remedy = f"use a host with the system of {model.reference}"
        elif name == "containerd":
            remedy = "set containerd_static: true, then run: scaler inventory digests"
        else:
            remedy = f"put a statically linked {name} into the store"
        yield Finding.unmet(
            "glibc-too-old", f"has glibc {has}, and the {name} that it would get needs {needed}", fix=remedy
        )


def _out_of_bounds(subject: NewHost, version: str, *, distribution: bool) -> Iterator[Finding]:
    kubelet = subject.cluster.settings.kubernetes_version
    least, below = versions.containerd_bounds(kubelet)
    kills = facts().containerd_killing_under_apparmor.get(versions.release(version))
    if kills and RUNC_PROFILE in subject.facts.files and versions.parts(version) < versions.parts(kills):
        yield Finding.unmet(
            "runtime-too-old",
            f"containerd {version} cannot kill containers there: AppArmor has a profile of its own for runc",
            fix=f"upgrade containerd to {kills} or newer"
            if distribution
            else f"set containerd_version to {kills} or newer",
        )
    if least and versions.parts(version) < versions.parts(least):
        yield Finding.unmet(
            "runtime-too-old",
            f"containerd {version} is too old for kubelet {kubelet}, {least} is needed",
            fix="upgrade it" if distribution else "set another containerd_version",
        )
    if below and versions.parts(version) >= versions.parts(below):
        yield Finding.unmet(
            "runtime-too-new",
            f"containerd {version} is too new for kubelet {kubelet}: it must be below {below}",
            fix="install an older one, or set runtime_source: store"
            if distribution
            else "set another containerd_version",
        )


def _within_bounds(subject: NewHost, version: str, *, distribution: bool) -> Iterator[Finding]:
    """Check containerd's patch version and configuration format, and runc if its version is known."""
    settings = subject.cluster.settings
    tested = versions.containerd_tested(settings.kubernetes_version, version)
    if tested and versions.parts(version) < versions.parts(tested):
        yield Finding.action(
            "runtime-untested",
            f"containerd {version} is older than {tested}, the oldest that upstream tests with kubelet "
            f"{settings.kubernetes_version}",
            fix=f"upgrade it to {tested} or newer" if distribution else "set another containerd_version",
        )
    names = settings.containerd_version or ""
    if distribution and versions.reached(version, "2.0") != versions.reached(names, "2.0"):
        yield Finding(
            # A new containerd reads the old format, but an old one does not read the new format.
            unmet_unless(versions.reached(version, "2.0"), FindingKind.action),
            "runtime-config-format",
            f"containerd is {version}, and containerd_version is {names or 'not set'}: config.toml would have "
            "the wrong format",
            f"set containerd_version: {'.'.join(map(str, versions.parts(version)[:3]))}",
        )
    runc = versions.parts(settings.runc_version or "") if not distribution else ()
    if runc and subject.facts.cgroup > 1 and runc < versions.parts(facts().runc_min_on_cgroup_v2):
        yield Finding.unmet(
            "runtime-without-cgroup-v2",
            f"runc {settings.runc_version} does not fully support the host's cgroup v2",
            fix=f"set runc_version to {facts().runc_min_on_cgroup_v2} or newer",
        )


def _check_images(subject: NewHost) -> Iterator[Finding]:
    """Check that the registries answer and have pause_image and verify_image, if the host must pull them."""
    for pull in subject.facts.pulls:
        if pull.status == HTTPStatus.OK:
            continue
        via = f" through the proxy {pull.proxy} ({pull.source})" if pull.proxy else ""
        variable = "pause_image" if pull.target == subject.cluster.settings.pause_image else "verify_image"
        yield Finding(
            # The kubelet may have credentials, and a busy registry may answer later.
            unmet_unless(pull.status not in {0, HTTPStatus.NOT_FOUND}, FindingKind.note),
            "image-not-pulled",
            f"containerd cannot pull {pull.target}{via}: {pull.error or f'HTTP status {pull.status}'}",
            f"set {variable} to an image that the host can pull, set containerd_proxy or registry_mirrors, or add its "
            "archive to images; a registry's CA and login belong in registries",
        )


CHECKS = [Check("runtime", _check_runtime, of_nodes=True), Check("images", _check_images, of_nodes=True)]
