"""Threads that share the connection to a host do not end each other's commands."""

from __future__ import annotations

import os
from contextlib import closing
from typing import TYPE_CHECKING

import paramiko
from paramiko.common import cMSG_CHANNEL_CLOSE, cMSG_CHANNEL_EOF

from scaler.clients.parallel import Threads
from scaler.clients.ssh import ParamikoSsh
from tests.servers.sshd import sshd

if TYPE_CHECKING:
    from pathlib import Path

    import pytest


def test_a_command_beyond_max_sessions_gets_another_connection(tmp_path: Path) -> None:
    fifo = tmp_path / "fifo"
    os.mkfifo(fifo)
    with (
        sshd(tmp_path, max_sessions=1) as host,
        closing(ParamikoSsh(tmp_path / "known_hosts")) as ssh,
        Threads(1) as pool,
    ):
        first = pool.submit(ssh.run, host, ["cat", str(fifo)])
        # This returns once the first command runs.
        with fifo.open("w") as writer:
            assert ssh.run(host, ["echo", "second"]).out == "second\n"
            writer.write("first")
        assert first.result().out == "first"


def test_the_end_of_the_input_is_not_sent_after_the_channel_has_closed(
    tmp_path: Path, monkeypatch: pytest.MonkeyPatch
) -> None:
    with sshd(tmp_path) as host, closing(ParamikoSsh(tmp_path / "known_hosts")) as ssh:
        writer, _, _ = ssh._client(host).exec_command("cat")
        channel = writer.channel
        sent, send_eof = list[bytes](), paramiko.Channel._send_eof  # type: ignore[attr-defined]

        def close_meanwhile(own: paramiko.Channel) -> object:
            # paramiko releases this lock before it sends the message.
            patch.setattr(paramiko.Channel, "_send_eof", send_eof)
            message = send_eof(own)
            own.lock.release()
            own.close()
            own.lock.acquire()
            return message

        with monkeypatch.context() as patch:
            patch.setattr(channel.get_transport().packetizer, "send_message", lambda m: sent.append(m.asbytes()[:1]))
            patch.setattr(paramiko.Channel, "_send_eof", close_meanwhile)
            channel.shutdown_write()
    # sshd would close the whole connection for a message to a channel that it no longer has.
    assert cMSG_CHANNEL_EOF not in sent[sent.index(cMSG_CHANNEL_CLOSE) :]
