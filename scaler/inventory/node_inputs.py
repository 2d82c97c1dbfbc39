"""Read and check what a node's variables name on this machine: files, CAs, and passwords in the environment.

Only the commands that write or compare a node's files need these inputs.
"""

from __future__ import annotations

import os
from pathlib import Path
from typing import TYPE_CHECKING, Any

from cryptography import x509
from cryptography.hazmat.primitives.serialization import Encoding

from scaler.clients.ansible.containerd_files import encode_logins
from scaler.clients.ansible.role_variables import role_defaults
from scaler.clients.local import user_files
from scaler.errors import InputError
from scaler.model import worker_files
from scaler.model.redaction.known import SECRETS
from scaler.model.registries import CERTS_DIRECTORY

if TYPE_CHECKING:
    from scaler.model.inventory import Cluster, Host
    from scaler.model.registries import RegistryAccess

_MAX_BYTES = 1 << 20


def read(cluster: Cluster, host: Host, *, master: bool = False) -> dict[str, Any]:
    """Return the variables that complete ``variables_of`` for the worker's roles. They have passwords.

    Raises InputError if an input is missing, or a variable contradicts scaler's own files.
    """
    variables: dict[str, Any] = cluster.variables_of(host, master=master)
    for path, file in variables.get("worker_files", {}).items():
        if path in _own_paths(cluster, variables):
            raise InputError(f"worker_files: scaler writes {path} itself", hint="delete it from worker_files")
        _read_file(Path(file["src"]), f"worker_files: {path}")
    return {"registries": read_registries(cluster, host, master=master)}


def read_registries(cluster: Cluster, host: Host, *, master: bool = False) -> dict[str, dict[str, str]]:
    """Return the registries of ``host`` with their passwords, and with the certificates of each CA as ``pem``."""
    registries = {}
    for name, access in cluster.registries_of(host, master=master).items():
        entry = access.model_dump(exclude_none=True)
        if access.ca:
            entry["pem"] = read_certificates(cluster.local_path(access.ca), f"registries: {name}: ca")
        if access.username:
            entry["password"] = read_password(name, access)
        registries[name] = entry
    for login in encode_logins(registries).values():
        SECRETS.add(login)
    return registries


def local_files(cluster: Cluster) -> list[Path]:
    """Return the files on this machine that ``worker_files`` and ``registries`` name for any host."""
    paths: set[Path] = set()
    for host in cluster.hosts().values():
        paths.update(files_of(cluster, host).values())
    return sorted(paths)


def files_of(cluster: Cluster, host: Host, *, master: bool = False) -> dict[str, Path]:
    """Return the files on this machine that the node ``host`` gets, by their paths on the host."""
    variables: dict[str, Any] = cluster.variables_of(host, master=master)
    files = {path: Path(file["src"]) for path, file in variables.get("worker_files", {}).items()}
    for name, access in cluster.registries_of(host, master=master).items():
        if access.ca:
            files[_ca_path(name)] = cluster.local_path(access.ca)
    return files


def files_in_group(cluster: Cluster, host: Host, group: str) -> dict[str, Path]:
    """Return the user's files that ``host`` gets as a member of ``group``, by their paths on the host."""
    files: dict[str, Path] = {}
    if group in {"workers", "masters"}:
        files |= files_of(cluster, host, master=group == "masters")
    if group == "masters":
        files |= cluster.settings.kube_apiserver_files
    if group == "etcd" or (group == "masters" and cluster.has_stacked_etcd):
        files |= cluster.settings.etcd_files
    return files


def _own_paths(cluster: Cluster, variables: dict[str, Any]) -> set[str]:
    """Return those of scaler's paths that depend on variables; the inventory's reader has refused the others."""
    settings = cluster.settings
    paths = {*settings.kube_apiserver_files, *settings.etcd_files}
    paths.update(str(Path(settings.bin_dir, name)) for name in worker_files.PROGRAMS)
    if settings.cni_plugins_version:
        directory = variables.get("cni_bin_dir", role_defaults("cluster")["cni_bin_dir"])
        paths.update(str(Path(directory, name)) for name in worker_files.CNI_PLUGINS)
    for name in variables.get("registry_mirrors", settings.registry_mirrors):
        paths.add(f"{CERTS_DIRECTORY}/{name}/hosts.toml")
    for name, access in variables.get("registries", {}).items():
        if "ca" in access:
            paths.add(_ca_path(name))
    return paths


def _ca_path(registry: str) -> str:
    return f"{CERTS_DIRECTORY}/{registry}/ca.crt"


def read_password(registry: str, access: RegistryAccess) -> str:
    """Return the password from the inventory or the environment; raises InputError without one."""
    variable = access.password_variable
    if access.password and not variable:
        return access.password.get_secret_value()
    if not os.environ.get(variable):
        raise InputError(
            f"registries: {registry}: the environment variable {variable} with its password is not set",
            hint="set it, or put the password into the inventory with ansible-vault encrypt_string",
        )
    SECRETS.add(os.environ[variable], "password")
    return os.environ[variable]


def read_certificates(path: Path, where: str) -> str:
    """Return only the certificates of a file, as PEM: without a private key or a byte order mark."""
    content = _read_file(path, where)
    try:
        if b"-----BEGIN" in content:
            certificates = x509.load_pem_x509_certificates(content)
        else:
            certificates = [x509.load_der_x509_certificate(content)]
    except ValueError as error:
        raise InputError(f"{where}: {path} has no certificate", hint="save the CA's certificate as PEM") from error
    return "".join(certificate.public_bytes(Encoding.PEM).decode() for certificate in certificates)


def _read_file(path: Path, where: str) -> bytes:
    try:
        if not path.is_file():
            raise InputError(f"{where}: {path} is missing or not a file", hint="correct the path in the inventory")
        content = user_files.read(path)
        if len(content) > _MAX_BYTES:
            raise InputError(
                f"{where}: {path} is larger than 1 MiB", hint="install large files with the hosts' image or a hook"
            )
    except OSError as error:
        raise InputError(f"{where}: {path}: {error.strerror}", hint="make it readable for this user") from error
    return content
