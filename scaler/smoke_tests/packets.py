"""Test full-sized packets: whether a packet as large as a pod's MTU arrives unchanged."""

from __future__ import annotations

# Prints how many ICMP messages of type 3 (destination unreachable) the kernel has received.
_UNREACHABLE = (
    "awk '/^IcmpMsg:/ { if (n++) { for (i = 2; i <= NF; i++) if (h[i] == \"InType3\") print $i } split($0, h) }' "
    "/proc/net/snmp"
)
# How many packets the sender has fragmented itself: FragOKs.
_FRAGMENTED = "awk '/^Ip: [0-9]/ {print $18} /^Ip6FragOKs/ {print $2}' /proc/net/snmp /proc/net/snmp6 2>/dev/null"


def full_sized(address: str, what: str) -> str:
    """Return a shell command that sends one packet as large as the interface's MTU to ``address``.

    The command first waits until ``address`` answers small packets. The kernel sets Don't Fragment, so a link with a
    smaller MTU drops the large packet. The sender may then get an ICMP message and adapt, so only a pod that has not
    sent a large packet before can detect the smaller MTU. A lost packet is sent once more, in case it was lost by
    chance.
    """
    head = 48 if ":" in address else 28
    big = f"ping -c 1 -W 2 -s $((mtu - {head})) {address} >/dev/null 2>&1"
    text = f"$({_UNREACHABLE})"
    device = f"$(ip route get {address} | sed -n 's/.* dev \\([^ ]*\\).*/\\1/p')"
    return (
        # The first packet may have to wait for ARP, or for a route that is still being announced.
        f"i=0; until ping -c 1 -W 1 -s 56 {address} >/dev/null 2>&1; do i=$((i + 1)); "
        f"[ $i -lt 8 ] || {{ echo 'no answer to ICMP from {what}: large packets cannot be tested'; exit 3; }}; "
        f"done; dev={device}; mtu=$(cat /sys/class/net/${{dev:=eth0}}/mtu); "
        f"f=$({_FRAGMENTED}); a={text}; {big} && exit 0; {big}; s=$?; b={text}; "
        '[ $s = 0 ] && [ "$a" = "$b" ] && exit 0; '
        # Cilium sets the MTU on the pod's route, where busybox cannot read it, and loses fragments of ICMP.
        f'[ "$a" = "$b" ] && [ "$f" != "$({_FRAGMENTED})" ] && '
        f'{{ echo "the route to {what} has a smaller MTU than $dev: large packets cannot be tested"; exit 3; }}; '
        f'echo "a packet of $mtu bytes, the MTU of $dev, to {what} was lost; small ones come back"; exit 1'
    )
