"""The steps of a restore; none of them is undone, and none deletes a member's data."""
