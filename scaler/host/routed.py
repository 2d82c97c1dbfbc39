"""The names that the network "routed" has on the nodes of a cluster that scaler built."""

PROGRAM = "pod-routes"
ROUTES_UNIT = "pod-routes.service"
UNITS = (ROUTES_UNIT, "pod-bird.service")
NETWORKD_SETTINGS = "/etc/systemd/networkd.conf.d/90-pod-routes.conf"
