"""Run the operator's hooks around changes."""
