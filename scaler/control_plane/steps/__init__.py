"""The steps that install, start, restart and stop the components of a master."""
