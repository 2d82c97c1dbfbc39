"""Support a network that the cluster installs itself and that has no driver; nodes need no files from scaler."""

from scaler.network.cni import Cni, Plain

DRIVER: Cni = Plain()
