"""Read how the components on a host are set up: their units, flags and configuration files."""
