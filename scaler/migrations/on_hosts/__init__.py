"""The migrations that run on hosts, like the code of ``scaler.host``: Python 3.6 and later, standard library only."""
