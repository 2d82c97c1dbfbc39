"""Use the HAProxy or nginx that already runs on the hosts of the group ``loadbalancers``."""

from scaler.network.load_balancers.in_place import InPlace

DRIVER = InPlace()
