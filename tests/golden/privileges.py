"""Root in a container may not mount or create namespaces either."""

from __future__ import annotations

from scaler.lab import privileges

UNPRIVILEGED = bool(privileges.lacking())
