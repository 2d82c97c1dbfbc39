"""Predict a drain from the API: what happens to each pod, where there is room for it, and what prevents it."""
