"""Turn a model into the files and units that the playbook installs on a new worker."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING, Any

from scaler.install.reference import binaries, route_keeper, units
from scaler.install.reference.images import import_command

if TYPE_CHECKING:
    from collections.abc import Mapping
    from pathlib import Path

    from scaler.model.worker_model import NodeValues, WorkerModel

PLAYBOOK = "worker_from_model.yml"
_LOADERS = {"systemd-modules-load.service": "/etc/modules", "systemd-sysctl.service": "/etc/sysctl"}
_AT_BOOT = "/etc/systemd/system/multi-user.target.wants"
_RENEWAL_FLAG = "--rotate-certificates"
_RENEWAL_FIELD = re.compile(r"(?m)^([^#\n]*\brotateCertificates\"?: *)\w+")


def cache_variables(model: WorkerModel) -> dict[str, Any]:
    """Return the playbook's variables that put the model's programs into the cache of a host."""
    return {"scaler_model": {"state": "cached", "store": binaries.directory(), "files": binary_files(model, {})}}


def binary_files(model: WorkerModel, images: Mapping[str, str]) -> list[dict[str, Any]]:
    """Return the bundle's file entries for the model's programs and the archives of ``images``."""
    programs = [{"dest": path, "binary": each.sha256, "sha256": each.sha256} for path, each in model.programs.items()]
    archives = _archives(images).items()
    return [*programs, *({"dest": path, "binary": each, "sha256": each, "mode": "0644"} for path, each in archives)]


def _archives(images: Mapping[str, str]) -> dict[str, str]:
    return {f"/var/lib/scaler/images/{digest}.tar": digest for digest in images.values()}


def install_variables(
    model: WorkerModel,
    values: NodeValues,
    routes: Mapping[str, str],
    images: Mapping[str, str],
    private: Path,
    image_client: str = "ctr",
    *,
    renews: bool = True,
) -> dict[str, Any]:
    """Write one worker's rendered files to the directory ``private``, and return the playbook's variables."""
    files = binary_files(model, images)
    model = with_renewal(model) if renews else without_renewal(model)
    for number, (path, text) in enumerate(model.rendered(values, routes).items()):
        source, file = private / f"file-{number}", model.files[path]
        source.write_bytes(text.encode("latin-1"))
        files.append({"dest": values.fill(path), "src": source, "mode": file.mode, "secret": file.secret})
        if path == route_keeper.UNIT_PATH:
            files[-1]["runs_python"] = True
    for name, path in credentials(model).items():
        files.append({"dest": values.fill(path), "src": private / name, "mode": "0600", "secret": True})
    # The kubelet replaces this link when it renews its certificate, and refuses to replace a file.
    files.append({"dest": values.fill(current_certificate(model)), "link": "kubelet-client-first.pem"})
    loaders = [unit for unit, place in _LOADERS.items() if any(path.startswith(place) for path in model.files)]
    static = units.without_install(model)
    files += [{"dest": f"{_AT_BOOT}/{unit}", "link": path} for unit, path in static.items()]
    names = [*loaders, *model.setup_units, *model.units]
    # The reference works despite a bad line in its sysctls or modules, so the new worker may have it too.
    optional_units = {*loaders, *model.setup_units}
    owners = {
        values.fill(path): dict(zip(("owner", "group"), owner.split(":"), strict=True))
        for path, owner in model.owners.items()
    }
    return {
        "scaler_model": {
            "users": [{"name": name, "home": "/"} for name in units.users(model)],
            "groups": units.groups(model),
            "owners": owners,
            "store": binaries.directory(),
            "files": [{**file, **owners.get(file["dest"], {}), "units": names} for file in files],
            "units": [
                {"name": name, "enabled": name not in {*loaders, *static}, "may_fail": name in optional_units}
                for name in names
            ],
            "directories": [values.fill(path) for path in model.directories],
            "wipe": [values.fill(path) for path in _emptied_directories(model)],
            "import_command": import_command(image_client),
            "images": list(_archives(images)),
            "restart_journal": any(path.startswith("/etc/systemd/journald.conf") for path in model.files),
        }
    }


def credentials(model: WorkerModel) -> dict[str, str]:
    """Map the file name of each credential in the local private directory to its path on the worker."""
    kubelet, serving = model.kubelet, model.kubelet.serving
    return {
        "kubelet.kubeconfig": kubelet.kubeconfig,
        "kubelet.pem": f"{kubelet.cert_dir}/kubelet-client-first.pem",
        **({"serving.crt": serving.certificate, "serving.key": serving.key} if serving else {}),
        **({"kube-proxy.kubeconfig": model.kube_proxy.kubeconfig} if model.kube_proxy else {}),
    }


def current_certificate(model: WorkerModel) -> str:
    """Return where the kubelet keeps its newest client certificate and key."""
    return f"{model.kubelet.cert_dir}/kubelet-client-current.pem"


def _emptied_directories(model: WorkerModel) -> list[str]:
    """Return the directories to empty when the node is removed; never a possibly shared directory like /data."""
    kubelet = model.kubelet
    own = [kubelet.root_dir, kubelet.cert_dir, *(path for path in model.directories if path.endswith("/logs"))]
    return [
        f"{kubelet.root_dir}/pods",
        *(["/var/lib/dockershim", "/var/lib/cri-dockerd"] if model.path_of("dockerd") else []),
        # Docker before 23 writes a key there.
        *(["/etc/docker"] if model.path_of("dockerd") in model.programs else []),
        *filter(re.compile(r"/kubelet$|(kube|k8s)[^/]*/(ssl|pki|cert|logs)$").search, own),
    ]


def with_renewal(model: WorkerModel) -> WorkerModel:
    """Return ``model`` with the kubelet's certificate rotation on: the cluster signs only for a limited lifetime."""
    texts = {
        path: text.replace(f"{_RENEWAL_FLAG}=false", f"{_RENEWAL_FLAG}=true") for path, text in model.texts.items()
    }
    config = model.kubelet.config
    if config is not None and config in texts:
        texts[config] = _with_renewal_field(texts[config])
    elif not any(re.search(rf"(?m)^[^#\n]*{_RENEWAL_FLAG}", text) for text in texts.values()):
        kubeconfig = re.compile(rf"--kubeconfig[= ]\W?{re.escape(model.kubelet.kubeconfig)}")
        texts = {path: kubeconfig.sub(rf"{_RENEWAL_FLAG}=true \g<0>", text) for path, text in texts.items()}
    return model.model_copy(update={"texts": texts})


def without_renewal(model: WorkerModel) -> WorkerModel:
    """Return ``model`` with the rotation off: a kubelet would replace its certificate by one that is not accepted."""
    flag = re.compile(rf"{_RENEWAL_FLAG}(=true)?(?![=\w-])")
    texts = {
        path: _RENEWAL_FIELD.sub(r"\1false", flag.sub(f"{_RENEWAL_FLAG}=false", text))
        for path, text in model.texts.items()
    }
    return model.model_copy(update={"texts": texts})


def _with_renewal_field(text: str) -> str:
    if _RENEWAL_FIELD.search(text):
        return _RENEWAL_FIELD.sub(r"\1true", text)
    if text.lstrip().startswith("{"):
        return text.replace("{", '{"rotateCertificates": true,', 1)
    return re.sub(r"(?m)^( *)\"?kind\"?:", r"\1rotateCertificates: true\n\g<0>", text, count=1)
