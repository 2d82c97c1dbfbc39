"""Carry binaries and images to a site without internet access."""
