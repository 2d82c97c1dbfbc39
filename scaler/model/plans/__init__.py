"""Plans, steps and kinds of changes, as values."""
