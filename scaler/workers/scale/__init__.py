"""Set the number of workers with the hosts on standby: scaler scale."""
