"""Responses of etcd."""

from __future__ import annotations

from typing import Any

# As etcd 3.4.23 prints them. The second ID is above 2^63, where a tool that takes it for a float or a signed number
# would name another member.
M1, M2 = 3801976844007123496, 16574562325612394345
MEMBERS = [
    {
        "ID": M1,
        "name": "m1",
        "peerURLs": ["https://10.213.0.4:2380"],
        "clientURLs": ["https://10.213.0.4:2379"],
    },
    {"ID": M2, "name": "m2", "peerURLs": ["https://10.213.0.5:2380"], "clientURLs": ["https://10.213.0.5:2379"]},
]
HEADER = {"cluster_id": 1, "member_id": M1, "revision": 419, "raft_term": 2}


def status(identity: int, endpoint: str) -> dict[str, Any]:
    return {
        "Endpoint": endpoint,
        "Status": {
            "header": {**HEADER, "member_id": identity},
            "version": "3.4.23",
            "dbSize": 581632,
            "leader": M1,
            "raftIndex": 432,
            "raftTerm": 2,
            "raftAppliedIndex": 432,
            "dbSizeInUse": 581632,
        },
    }
