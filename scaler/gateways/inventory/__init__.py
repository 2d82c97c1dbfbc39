"""Read inventories as Ansible does, and move hosts between their groups without any other change.

``reading`` and ``writing`` are what others use. ``sources`` knows the files, ``entries`` their lines and ``limits``
their size. ``static`` computes the variables of each host, or leaves that to ``ansible``, which runs Ansible.
``groups`` and ``connections`` translate the names of other tools, ``ignored`` names the hosts that scaler does not use,
and ``yaml_file`` and ``ini_file`` edit the two formats, after ``folding`` has made a large file small.
``variable_edits`` writes the variables of the API endpoint. ``preview`` reads an edit before it is written.
"""

from scaler.gateways.inventory.groups import GROUPS
from scaler.gateways.inventory.reading import Inspected, inspect, read
from scaler.gateways.inventory.sources import digest
from scaler.gateways.inventory.writing import leave, move
from scaler.gateways.local.places import HOSTS_FILE, find

__all__ = ["GROUPS", "HOSTS_FILE", "Inspected", "digest", "find", "inspect", "leave", "move", "read"]
