"""This machine: its files, programs, units and store of binaries."""
