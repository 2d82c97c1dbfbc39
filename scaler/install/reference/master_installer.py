"""Build the masters and etcd members of an adopted cluster after a running one."""


class ReferenceMasters:
    """Build masters and etcd members after the first one of the inventory."""

    data_left = "if it ran etcd, delete the data directory, which has all Secrets"
