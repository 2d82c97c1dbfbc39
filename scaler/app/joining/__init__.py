"""What the planning of new workers and of new masters shares."""
