from __future__ import annotations

import subprocess
from typing import TYPE_CHECKING

import pytest

from scaler.errors import InputError
from scaler.smoke_tests import checks
from scaler.smoke_tests.checks import CheckTarget, ClusterFeatures, Peer, ShellCheck
from tests.messages import naming

if TYPE_CHECKING:
    from pathlib import Path

OWN, PEER = Peer("n1", "10.244.1.2"), Peer("w1", "10.244.0.2")
TARGET = CheckTarget(OWN, "10.96.0.99", (PEER,))
ALONE = CheckTarget(OWN, "10.96.0.99")
BASIC = checks.choose_checks(["join"], ["dns", "dual-stack"])
NODE, ITS_PEER = checks.shell_checks_for(BASIC, "node"), checks.shell_checks_for(BASIC, "peer")


def failures(of: tuple[ShellCheck, ...], printed: str, target: CheckTarget = TARGET) -> list[str]:
    return [f"{r.check}: {r.reason}" for r in checks.results(of, printed, target) if r.outcome == "failed"]


def test_the_checks_of_a_node_run_there_and_those_of_the_peer_there() -> None:
    node, peer = checks.script(NODE, TARGET), checks.script(ITS_PEER, TARGET)
    assert "10.96.0.99" in node
    assert "10.244.0.2" in node
    assert "10.244.1.2" in peer
    assert "10.96.0.99" not in peer


def test_checks_on_the_peer_do_not_apply_without_one() -> None:
    assert checks.script(ITS_PEER, ALONE) == "true"
    assert "reaches-old-node" not in checks.script(NODE, ALONE)
    results = checks.results(ITS_PEER, "", ALONE)
    assert [(r.outcome, r.reason) for r in results] == [("not there", checks.NO_OTHER_NODE.reason)]


def test_status_0_passes() -> None:
    assert failures(NODE, "exec-answers\t0\t\nreaches-old-node\t0\t\nservice-answers\t0\t\n") == []


def test_a_failure_is_reported_with_its_reason() -> None:
    printed = "exec-answers\t0\t\nreaches-old-node\t1\tnothing came\nservice-answers\t0\t\n"
    assert failures(NODE, printed) == ["reaches-old-node: nothing came"]


def test_status_3_means_that_the_check_does_not_apply() -> None:
    results = checks.results(NODE[:1], "exec-answers\t3\tno shell\t1.0\t2.5\n", TARGET)
    assert [(r.outcome, r.reason, r.seconds) for r in results] == [("not there", "no shell", 1.5)]


def test_a_check_without_a_result_has_failed() -> None:
    assert "service-answers: no result" in failures(NODE, "exec-answers\t0\t\n")


def test_a_script_prints_each_checks_status_reason_and_times() -> None:
    nowhere = CheckTarget(OWN, "127.0.0.1", (Peer("w1", "127.0.0.1"),))
    script = checks.script(NODE, nowhere).replace("+ 15)", "+ 1)")
    # No nc answers: whatever is installed here, a function stands in for it.
    done = subprocess.run(["sh", "-c", f"nc() {{ true; }}\n{script}"], capture_output=True, text=True, check=True)
    assert [line.split(":")[0] for line in failures(NODE, done.stdout)] == ["reaches-old-node", "service-answers"]
    results = {r.check: r for r in checks.results(NODE, done.stdout, nowhere)}
    assert "sent 0 of 65536 bytes" in results["service-answers"].reason
    assert results["service-answers"].seconds > 0


def test_a_whole_body_satisfies_a_fetch() -> None:
    line = checks.fetch("127.0.0.1", "the pod")
    done = subprocess.run(
        ["sh", "-c", f"nc() {{ head -c {checks.BODY_BYTES} /dev/zero; }}\n{line}"], capture_output=True, check=False
    )
    assert done.returncode == 0


def test_smoke_tests_are_a_subset_of_all_checks() -> None:
    quick = {check.name for check in checks.checks()}
    assert quick == {
        "exec-answers",
        "logs-answer",
        "reaches-addresses",
        "reached-from-old-node",
        "reaches-old-node",
        "service-answers",
        "dns-answers",
        *(f"dual-stack-{name}" for name in ("address", "reached", "reaches", "service")),
    }
    assert quick < {check.name for check in checks.checks(full=True)}


def test_checks_are_chosen_by_name_by_group_and_as_those_of_a_join() -> None:
    assert [check.name for check in checks.choose_checks(["volumes"])] == ["volumes"]
    assert {check.group for check in checks.choose_checks(["services", "dns"])} == {"services", "dns"}
    assert checks.choose_checks(["join"]) == checks.checks()
    assert {check.name for check in checks.choose_checks(["join"], ["access", "dns", "dual-stack"])} == {
        "reaches-addresses",
        "reached-from-old-node",
        "reaches-old-node",
        "service-answers",
    }


def test_a_check_that_does_not_exist_is_refused_with_those_that_do() -> None:
    with pytest.raises(InputError, match="full-moon") as refused:
        checks.choose_checks(["volumes"], ["full-moon"])
    assert "full-mtu" in refused.value.hint


def test_a_name_is_queried_until_it_resolves_or_times_out() -> None:
    answer = "Server: 10.96.0.10\\nAddress: 10.96.0.10:53\\n\\nName: web\\nAddress: 10.1.2.3\\n"
    nslookup = f"nslookup() {{ printf '{answer}'; }}\n"

    def resolve(line: str) -> subprocess.CompletedProcess[str]:
        line = line.replace(f"+ {checks.DNS_SECONDS}", "+ 0")
        return subprocess.run(["sh", "-c", nslookup + line], capture_output=True, text=True, check=False)

    assert resolve(checks.resolves("web", "10.1.2.3")).returncode == 0
    assert resolve(checks.resolves("web")).returncode == 0
    # The server's own address is no answer.
    for other in ("10.96.0.10", "10.1.2.33"):
        done = resolve(checks.resolves("web", other))
        assert (done.returncode, done.stdout) == (1, naming("web", other))


def test_dns_checks_do_not_apply_without_dns() -> None:
    for check in checks.choose_checks(["dns", "external-name"]):
        if isinstance(check, ShellCheck):
            line = check.line(TARGET._replace(facts=ClusterFeatures(version="1.20.2")))
            assert line == checks.NO_DNS


def test_the_client_of_the_affinity_check_is_no_backend_of_its_service() -> None:
    (check,) = checks.choose_checks(["session-affinity"])
    assert isinstance(check, ShellCheck)
    assert checks.SIDES[check.side] == ("ready", False)


@pytest.mark.parametrize(("sent", "status"), [(checks.BODY_BYTES, 0), (0, 1)])
def test_a_missing_hairpin_mode_is_named(sent: int, status: int) -> None:
    (check,) = checks.shell_checks_for(checks.choose_checks(["service-hairpin"]), "node")
    # Each reading of the clock is a minute later.
    clock = "F=$(mktemp); date() { echo >> $F; echo $(($(wc -l < $F) * 60)); }"
    script = f"{clock}; nc() {{ head -c {sent} /dev/zero; }}; {check.line(TARGET)}"
    done = subprocess.run(["sh", "-c", script], capture_output=True, check=False, text=True)
    assert (done.returncode, "hairpinMode" in done.stdout) == (status, bool(status))


def test_session_affinity_fails_if_one_client_reaches_two_pods() -> None:
    (check,) = checks.choose_checks(["session-affinity"])
    assert isinstance(check, ShellCheck)
    line = check.line(TARGET._replace(affine_ip="10.96.0.7"))
    same = "nc() { echo main-0; }\n"
    other = "nc() { echo x >> $F; echo main-$(($(wc -l < $F) % 2)); }\nF=$(mktemp)\n"
    for how, status in ((same, 0), (other, 1)):
        assert subprocess.run(["sh", "-c", f"{how}{line}"], capture_output=True, check=False).returncode == status


@pytest.mark.parametrize(
    ("answer", "status"),
    [("Name:\tkubernetes\nAddress: 10.96.0.1", 0), ("Name: kubernetes\nAddress 1: 10.96.0.1", 0), ("** SERVFAIL", 1)],
)
def test_dns_answers_only_if_the_name_is_resolved(answer: str, status: int) -> None:
    (check,) = checks.shell_checks_for(checks.choose_checks(["dns-answers"]), "node")
    line = str(check.line(TARGET._replace(facts=ClusterFeatures(dns="kube-dns")))).replace("+ 10)", "+ 0)")
    nslookup = f"nslookup() {{ echo 'Server: 169.254.20.10\nAddress: 169.254.20.10:53\n\n{answer}'; }}\n"
    done = subprocess.run(["sh", "-c", nslookup + line], capture_output=True, text=True, check=False)
    assert (done.returncode, "SERVFAIL" in done.stdout) == (status, bool(status))


def test_dns_answers_although_several_queries_in_a_row_go_to_a_lost_dns_pod(tmp_path: Path) -> None:
    (check,) = checks.shell_checks_for(checks.choose_checks(["dns-answers"]), "node")
    line = str(check.line(TARGET._replace(facts=ClusterFeatures(dns="kube-dns"))))
    # The first four queries are lost, and nslookup waits 5 s for an answer.
    programs = """
        nslookup() { for query in 1 2 3 4; do mkdir $query && return 1; done; echo Name: kubernetes; }
        date() { echo >> clock; echo $((5 * $(wc -l < clock))); }
    """
    assert subprocess.run(["sh", "-c", programs + line], cwd=tmp_path, capture_output=True, check=False).returncode == 0
