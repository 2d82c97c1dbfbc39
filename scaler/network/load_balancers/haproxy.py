"""Run HAProxy on hosts of its own: it checks /readyz itself, and its state is read and set by its admin socket."""

from scaler.network.load_balancers.on_hosts import WithSocket


class Haproxy(WithSocket):
    """The distribution's HAProxy."""

    title = "HAProxy"
    configuration = "/etc/haproxy/haproxy.cfg"
    unit = "haproxy.service"
    selinux_boolean = "haproxy_connect_any"
    socket = "/run/haproxy/admin.sock"


DRIVER = Haproxy()
