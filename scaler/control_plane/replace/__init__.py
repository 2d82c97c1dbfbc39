"""Replace a master by another one."""
