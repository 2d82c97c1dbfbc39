"""The steps that cordon, drain and uncordon nodes."""
