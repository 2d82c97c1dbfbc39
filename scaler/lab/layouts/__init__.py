"""Clusters of the lab that are set up as other installers do it: a data file for each layout, and one builder."""

from enum import StrEnum


class LabLayout(StrEnum):
    """An installer whose layout a lab can have; each has its data file in this package."""

    kubeasz = "kubeasz"
    opt_kubernetes = "opt-kubernetes"
    cby = "cby"
    hard_way = "hard-way"
    kubeadm = "kubeadm"
