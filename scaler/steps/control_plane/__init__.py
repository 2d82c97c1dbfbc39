"""The steps that install, start, restart and stop the control plane on masters."""
