"""The places in single commands' plans that may have a secret, each as a field of the plan and a key in that field."""

# These have changed lines of files. A later run compares the hosts again, and does not read them.
CHANGED_LINES = {"settings_change": "hosts", "upgrade": "hosts"}
# These run on hosts.
SHELL_LINES = {"reboot": "command"}
