"""Commands that maintain the existing hosts of a cluster, each in its own folder.

``planning`` reads the cluster, ``recipe`` orders the steps, ``steps`` act, and ``view`` describes the plan. Lower
layers reach this code only through each folder's ``changes``.
"""
