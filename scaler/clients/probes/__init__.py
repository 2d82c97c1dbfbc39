"""Read hosts over SSH, and turn the results into values."""
