"""Enable the renewal of a kubelet's client certificate, which lasts only as long as the cluster's signer allows."""

from __future__ import annotations

import re
from typing import TYPE_CHECKING

if TYPE_CHECKING:
    from scaler.model.worker_model import WorkerModel

_FLAG = "--rotate-certificates"
_FIELD = re.compile(r"(?m)^([^#\n]*\brotateCertificates\"?: *)\w+")


def renewing(model: WorkerModel) -> WorkerModel:
    """Return ``model`` with a kubelet that renews its client certificate."""
    texts = {path: text.replace(f"{_FLAG}=false", f"{_FLAG}=true") for path, text in model.texts.items()}
    config = model.kubelet.config
    if config is not None and config in texts:
        texts[config] = _with_field(texts[config])
    elif not any(re.search(rf"(?m)^[^#\n]*{_FLAG}", text) for text in texts.values()):
        kubeconfig = re.compile(rf"--kubeconfig[= ]\W?{re.escape(model.kubelet.kubeconfig)}")
        texts = {path: kubeconfig.sub(rf"{_FLAG}=true \g<0>", text) for path, text in texts.items()}
    return model.model_copy(update={"texts": texts})


def _with_field(text: str) -> str:
    if _FIELD.search(text):
        return _FIELD.sub(r"\1true", text)
    if text.lstrip().startswith("{"):
        return text.replace("{", '{"rotateCertificates": true,', 1)
    return re.sub(r"(?m)^( *)\"?kind\"?:", r"\1rotateCertificates: true\n\g<0>", text, count=1)
