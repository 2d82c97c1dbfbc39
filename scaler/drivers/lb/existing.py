"""Use the HAProxy or nginx that already runs on the hosts of the group ``loadbalancers``."""

from scaler.drivers.lb.in_place import InPlace

DRIVER = InPlace()
