"""Let Ansible read inventories, and move hosts between their groups without any other change.

``reading`` and ``writing`` are what others use. ``sources`` checks the files as text, with their ``entries`` and
``limits``. ``ansible`` requests the values that ``selection`` chooses, ``host_values`` completes them, and ``scopes``
knows which hosts need which. ``groups``, ``layout`` and ``connections`` translate the names of other tools, and
``ignored`` names the hosts that scaler does not use.

``editing`` changes the text of the files, and ``preview`` reads such an edit before it is written.
"""

from scaler.gateways.inventory.ansible import ReadOptions
from scaler.gateways.inventory.groups import GROUPS
from scaler.gateways.inventory.reading import Inspected, inspect, read
from scaler.gateways.inventory.sources import digest
from scaler.gateways.inventory.writing import leave, move
from scaler.gateways.local.places import HOSTS_FILE, find

__all__ = ["GROUPS", "HOSTS_FILE", "Inspected", "ReadOptions", "digest", "find", "inspect", "leave", "move", "read"]
