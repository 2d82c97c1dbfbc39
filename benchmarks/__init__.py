"""Measurements on the lab's hosts, each beside what it is compared with in the same run; see docs/benchmarks.md."""
