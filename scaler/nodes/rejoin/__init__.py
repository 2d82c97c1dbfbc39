"""Steps for hosts that run as nodes before they join: they return, are repaired, or become masters."""
