"""Scripts for hosts that run as nodes before they join."""
