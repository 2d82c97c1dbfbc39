"""Compare an inventory with what was applied last, and with the hosts that run."""
