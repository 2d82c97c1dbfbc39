"""Let Ansible read inventories, and move hosts between their groups without any other change.

``reading`` and ``writing`` are what others use. ``sources`` checks the files as text, with their ``entries`` and
``limits``. ``ansible`` requests the values that ``selection`` chooses, ``host_values`` completes them, and ``scopes``
knows which hosts need which. ``groups``, ``layout`` and ``connections`` translate the names of other tools, and
``ignored`` names the hosts that scaler does not use.

``moves`` edits the groups with ``yaml_file`` and ``ini_file``, after ``folding`` has made a large file small.
``variable_edits`` writes the cluster's variables. ``preview`` reads an edit before it is written.
"""

from scaler.gateways.inventory.ansible import Request
from scaler.gateways.inventory.groups import GROUPS
from scaler.gateways.inventory.reading import Inspected, inspect, read
from scaler.gateways.inventory.sources import digest
from scaler.gateways.inventory.writing import leave, move
from scaler.gateways.local.places import HOSTS_FILE, find

__all__ = ["GROUPS", "HOSTS_FILE", "Inspected", "Request", "digest", "find", "inspect", "leave", "move", "read"]
