"""Run kubectl for the operator, through the SSH tunnel if the cluster needs it."""

from __future__ import annotations

import os
import shutil
import signal
import subprocess
from contextlib import ExitStack, closing
from pathlib import Path
from typing import TYPE_CHECKING

from scaler.access.kubeconfig import path_of
from scaler.clients.kube import WITHOUT_PROXY, SilentServerError, kubeconfig
from scaler.clients.kube.connection import ApiConnection
from scaler.clients.kube.errors import TunnelError
from scaler.clients.kube.kubeconfig_export import kubectl_options_with
from scaler.clients.local.store import Store
from scaler.clients.routes import Routes
from scaler.clients.tunnel.choice import TunnelChoice
from scaler.errors import InputError
from scaler.install.binaries import kubectl_binary
from scaler.model.clouds import CloudCluster
from scaler.session.inventories import argument, read_without_drivers
lazy from scaler.cloud import session as cloud_session

if TYPE_CHECKING:
    from collections.abc import Callable, Mapping, Sequence

    from scaler.model.inventory import Cluster

# These need no API server, and "config" must not edit a temporary copy of the kubeconfig.
_LOCAL_COMMANDS = {"config", "completion", "help", "kustomize", "options", "plugin"}
_LOCAL_OPTIONS = {"-h", "--help", "--client", "--client=true"}
_SIGNALS = (signal.SIGINT, signal.SIGTERM, signal.SIGHUP, signal.SIGQUIT)


def binary_of(cluster: Cluster | CloudCluster) -> Path:
    """Return the verified kubectl of the cluster's own version; if that is not on this machine, one on the PATH."""
    if isinstance(cluster, CloudCluster):
        return cloud_session.kubectl_of(cluster)
    store = Store(cluster.settings, argument(cluster))
    binary = kubectl_binary(cluster.settings)
    return Path(store.here(binary) or shutil.which("kubectl") or store.path(binary))


def run_in_cluster(name: str, arguments: Sequence[str], warn: Callable[[str], None]) -> int:
    """Like ``run``, with the inventory of cluster ``name`` and its kubectl."""
    cluster = read_without_drivers(name)
    if expired := kubeconfig.expiry_message(path_of(cluster)):
        warn(expired)
    return run(cluster, binary_of(cluster), arguments, warn)


def run(cluster: Cluster | CloudCluster, binary: Path, arguments: Sequence[str], warn: Callable[[str], None]) -> int:
    """Return kubectl's exit status, negative for a signal. Without a tunnel, kubectl replaces this process."""
    path = cluster.settings.admin_kubeconfig
    environment = dict(os.environ)
    # The API of a managed cluster may be behind the operator's proxy.
    if not isinstance(cluster, CloudCluster):
        environment |= WITHOUT_PROXY
        with ExitStack() as stack:
            if _needs_api(arguments) and (proxy_url := _start_proxy(cluster, stack, warn)):
                options = stack.enter_context(kubectl_options_with(path, proxy_url))
                return _run_in_foreground([str(binary), *options, *arguments], environment)
    argv = [str(binary), *kubeconfig.kubectl_options(path), *arguments]
    return os.execve(binary, argv, environment)  # noqa: S606 - the terminal becomes kubectl's own


def _needs_api(arguments: Sequence[str]) -> bool:
    own = arguments[: arguments.index("--")] if "--" in arguments else arguments
    return bool(own) and own[0] not in _LOCAL_COMMANDS and _LOCAL_OPTIONS.isdisjoint(own)


def _start_proxy(cluster: Cluster, stack: ExitStack, warn: Callable[[str], None]) -> str:
    """Return the URL of a proxy that ends with ``stack``; empty if kubectl connects directly."""
    choice = stack.enter_context(closing(TunnelChoice(cluster.settings.known_hosts)))
    choice.use(cluster)
    connection = ApiConnection(cluster.settings.admin_kubeconfig, Routes(choice))
    try:
        return stack.enter_context(connection.proxy_for_kubectl(""))
    except TunnelError:
        raise
    except (SilentServerError, InputError) as e:
        # The arguments may name another server or context.
        warn(e.with_hint)
        return ""


def _run_in_foreground(argv: Sequence[str], environment: Mapping[str, str]) -> int:
    """Run a program on this process' terminal and files, and pass signals on to it."""
    # The shell's process substitution, as in -f <(...), needs the inherited descriptors.
    with subprocess.Popen(argv, env=environment, close_fds=False) as child, ExitStack() as stack:
        for number in _SIGNALS:
            previous = signal.signal(number, lambda received, _: child.send_signal(received))
            stack.callback(signal.signal, number, previous)
        return child.wait()
