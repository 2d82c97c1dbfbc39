"""Check that a new host resolves and reaches what the running hosts do."""

from __future__ import annotations

from scaler.preflight import Check
from scaler.preflight.reachability import connections, name_servers

CHECKS = [Check("destinations", connections.check), Check("dns_answers", name_servers.check, of_nodes=True)]
