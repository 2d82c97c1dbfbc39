"""What was applied to a cluster last, and whether a copy of the inventory has it in its history."""
