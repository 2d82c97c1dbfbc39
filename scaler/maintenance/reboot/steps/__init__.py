"""Steps that reboot hosts which stay in the cluster."""
