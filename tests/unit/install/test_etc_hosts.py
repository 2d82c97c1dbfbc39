"""scaler's lines in /etc/hosts survive a boot with cloud-init."""

from __future__ import annotations

from pathlib import Path
from typing import TYPE_CHECKING

import jinja2
import pytest

from scaler.clients.ssh import SshResult
from scaler.host.read.node import cloud_init
from scaler.install import etc_hosts
from scaler.maintenance.reboot.steps.hosts import REQUEST_REBOOT
from scaler.model import entry_lines
from scaler.model.plans.plan import NodeEntries
from scaler.nodes.join.steps.entries import ADD_ENTRIES, REMOVE_ENTRIES
from tests.fakes.context import Fakes, hosts
from tests.fakes.ssh import FakeMachine, request_of, returned
from tests.messages import naming
from tests.unit.install.reference.new_hosts import write

if TYPE_CHECKING:
    from scaler.model.findings import Finding
    from scaler.model.inventory import Host

TEMPLATE = "etc/cloud/templates/hosts.debian.tmpl"
CONFIG = "etc/cloud/cloud.cfg"
DROP_IN = "etc/cloud/cloud.cfg.d/99.cfg"
USER_DATA = "var/lib/cloud/instance/cloud-config.txt"
UBUNTU = {
    "etc/hosts": "127.0.1.1 own\n",
    CONFIG: "# manage_etc_hosts: true\nsystem_info:\n  distro: ubuntu\n",
    TEMPLATE: "## template:jinja\n127.0.1.1 {{hostname}}\n",
    "etc/cloud/templates/hosts.redhat.tmpl": "",
}
MANAGED = {USER_DATA: "manage_etc_hosts: true\n"}
NEW = hosts("n1")


class Site:
    """The new node n1 and the master m1, with their files in directories."""

    def __init__(self, directory: Path, files: dict[str, str], line: str = "10.0.0.5 registry") -> None:
        self.directory = directory
        fakes = Fakes(directory, NEW)
        fakes.ssh.programs.insert(0, self._run)
        self.context = fakes.context
        entries = NodeEntries(hosts=(line,), names_on=("m1",))
        self.context.plan = self.context.plan.model_copy(update={"entries": entries})
        for name in ("n1", "m1"):
            fakes.ssh.machines.setdefault(name, FakeMachine({}))
            write(directory / name, UBUNTU | files)

    def _run(self, host: Host, argv: list[str], stdin: str) -> SshResult:
        root = str(self.directory / host.name)
        if argv[-1] == "node.cloud_init.read":
            return returned(**cloud_init.read(root))
        if argv[0] == "cat":
            return SshResult(0, Path(root + argv[1]).read_text(), "")
        if argv[-1] == "power.reboot":
            Path(root, "etc/hosts").write_text(self.after_boot(host.name))
            return returned()
        request = request_of(stdin)
        file = Path(root + request["path"])
        if argv[-1] == "paths.read_text":
            return returned(text=file.read_text())
        file.write_text(request["text"])
        return returned()

    def join(self) -> None:
        assert ADD_ENTRIES.apply(self.context, NEW) == {}

    def text(self, name: str, path: str = "etc/hosts") -> str:
        return (self.directory / name / path).read_text()

    def after_boot(self, name: str) -> str:
        source = self.text(name, TEMPLATE).partition("\n")[2]
        return str(jinja2.Template(source, trim_blocks=True, keep_trailing_newline=True).render(hostname="own"))

    def warnings(self) -> list[Finding]:
        return list(etc_hosts.warnings(self.context.ssh, self.context.cluster, NEW, self.context.plan.entries))


@pytest.mark.parametrize(
    "files",
    [
        MANAGED,
        MANAGED | {DROP_IN: "manage_etc_hosts: false"},
        {DROP_IN: "\ufeffmanage_etc_hosts: 'template' # old\r\n"},
        {"var/lib/cloud/instance/vendor-cloud-config.txt": "{manage_etc_hosts: Yes}"},
        {"run/cloud-init/combined-cloud-config.json": '{"manage_etc_hosts": true}'},
        {"etc/hosts": "# 'manage_etc_hosts' is on, see /etc/cloud/templates/hosts.redhat.tmpl\n"},
    ],
)
def test_the_lines_survive_a_boot(tmp_path: Path, files: dict[str, str]) -> None:
    site = Site(tmp_path, files)
    site.join()
    assert entry_lines.names_in(site.after_boot("n1")) == {"own", "n1", "registry"}
    assert entry_lines.names_in(site.after_boot("m1")) == {"own", "n1"}
    assert site.warnings() == [naming("m1, n1", f"/{TEMPLATE}")]


@pytest.mark.parametrize(
    "files",
    [
        {},
        {USER_DATA: "manage_etc_hosts: localhost", DROP_IN: "manage_etc_hosts: true"},
        MANAGED | {"etc/cloud/cloud-init.disabled": ""},
    ],
)
def test_an_unused_template_is_not_changed(tmp_path: Path, files: dict[str, str]) -> None:
    site = Site(tmp_path, files)
    site.join()
    assert (site.text("n1", TEMPLATE), site.warnings()) == (UBUNTU[TEMPLATE], [])


def test_earlier_blocks_survive_too_and_names_stay_text(tmp_path: Path) -> None:
    earlier = entry_lines.with_block(UBUNTU["etc/hosts"], "old", "10.0.0.7 old")
    site = Site(tmp_path, MANAGED | {"etc/hosts": earlier}, r"10.0.0.5 {{7*7}} {%endraw%} $a \1 {#")
    site.join()
    site.join()
    assert site.after_boot("n1") == site.text("n1")


@pytest.mark.parametrize("rollback", [True, False])
def test_a_removal_restores_the_template_even_if_it_is_unused_by_then(tmp_path: Path, *, rollback: bool) -> None:
    site = Site(tmp_path, MANAGED)
    site.join()
    (tmp_path / "m1" / USER_DATA).unlink()
    if rollback:
        ADD_ENTRIES.undo(site.context, NEW[0])
    else:
        REMOVE_ENTRIES.apply(site.context, NEW)
    assert site.text("n1", TEMPLATE) == site.text("m1", TEMPLATE) == UBUNTU[TEMPLATE]


def test_the_template_is_that_of_the_configured_family_and_directory(tmp_path: Path) -> None:
    config = "system_info:\n  distro: rocky\n  paths:\n    templates_dir: /opt/t/\n"
    site = Site(tmp_path, MANAGED | {CONFIG: config, "opt/t/hosts.redhat.tmpl": "127.0.0.1 $fqdn"}, "10.0.0.5 $a")
    site.join()
    assert entry_lines.names_in(site.text("n1", "opt/t/hosts.redhat.tmpl")) == {"$fqdn", "n1"}


def test_an_unknown_template_causes_a_warning(tmp_path: Path) -> None:
    site = Site(tmp_path, MANAGED | {CONFIG: "system_info: {distro: other}"})
    site.join()
    assert "registry" in site.text("n1")
    assert site.warnings() == [naming("m1, n1", "manage_etc_hosts: localhost")]


def test_marks_are_found_after_the_mode_localhost_has_reformatted_them() -> None:
    text = "10.0.0.2\tn2# scaler: node\n"
    assert entry_lines.marked_nodes(text + "10.0.0.3\tn3# generated by kubeasz\n") == {"n2", "n3"}
    assert entry_lines.with_block(text, "n2", "") == ""


def test_a_reboot_keeps_the_lines_of_an_older_release(tmp_path: Path) -> None:
    earlier = entry_lines.with_block(UBUNTU["etc/hosts"], "n1", "10.0.0.5 registry")
    site = Site(tmp_path, MANAGED | {"etc/hosts": earlier, "proc/sys/kernel/random/boot_id": "1"})
    assert REQUEST_REBOOT.apply(site.context, NEW) == {}
    assert site.text("n1") == earlier
