"""Commands that work on the hosts that a cluster has. Each folder has the planning, recipe, steps and view of one."""
