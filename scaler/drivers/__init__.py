"""Drivers for networks, load balancers and installers, one module each; no driver depends on another."""
