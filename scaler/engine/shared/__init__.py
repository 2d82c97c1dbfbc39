"""Share the journals of runs through the cluster, so that any machine can list, resume and roll back a run."""
