"""Predict a drain from the API's objects: each pod's fate, the nodes with room for the pods, and the obstacles."""
