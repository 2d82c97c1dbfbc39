"""Former names of functions in scaler.install.reference.workers."""

from scaler.install.reference.workers import copy_from_node as supplied
from scaler.install.reference.workers import with_pod_cidrs

__all__ = ["supplied", "with_pod_cidrs"]
