"""End the TLS bootstrap of a new kubelet."""

import glob
import os
import time

from scaler.host import disk
from scaler.host.change import files, units
from scaler.host.common import Json
from scaler.host.timeouts import scaled

DIRECTORY = "/var/lib/kubelet"


def end_bootstrap(seconds: float) -> Json:
    """Wait for the kubelet's client certificate, delete its token, and restart it; return which certificates it had."""
    deadline = time.monotonic() + scaled(seconds)
    while not os.path.exists(DIRECTORY + "/pki/kubelet-client-current.pem"):
        if time.monotonic() > deadline:
            return {"client": False, "serving": False}
        time.sleep(0.1)
    # The kubelet flushes neither its key nor its kubeconfig, and cannot get new ones without the token.
    disk.flush_tree(DIRECTORY + "/pki")
    for path in (*glob.glob(DIRECTORY + "/*kubeconfig"), DIRECTORY):
        disk.flush(path)
    files.remove(DIRECTORY + "/bootstrap.kubeconfig")
    serving = os.path.exists(DIRECTORY + "/pki/kubelet-server-current.pem")
    # A kubelet that is still starting ignores SIGTERM; it has nothing to lose yet.
    units.kill_and_restart("kubelet.service")
    return {"client": True, "serving": serving}
