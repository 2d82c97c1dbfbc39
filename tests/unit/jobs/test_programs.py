from scaler.jobs.programs import programs_of_changes
from tests.fakes.context import cluster


def test_the_program_of_an_external_load_balancer_counts(tmp_path):
    external = cluster(tmp_path, loadbalancer="external", loadbalancer_command=["bin/backends", "--token=secret"])
    assert [program for program, _ in programs_of_changes(external)] == ["bin/backends"]
