"""List the steps of each change of a managed cluster's node pools; a recipe does no I/O.

A pool's size is always set as an absolute number. Nodes are removed by name and drained before, even if only a smaller
size was requested. The cloud chooses the nodes only if the operator allows it.
"""
