# Two commands matter: `make demo` shows the main job, `make test` passes every test. Both install what they need.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
PYTHON ?= python3
VENV := .venv
BIN := $(VENV)/bin
NEWEST := cache/newest
DOCS := cache/docs
LAB := demo
MINUTES ?= 10
# Releases of Python, each with one of ansible-core, beside those of .venv.
CONTROLLERS ?= 3.12/2.20 3.13/2.21 3.14/2.21 3.15/2.22
# A unit test that hangs fails after five minutes, with the stacks of its threads.
UNITS := tests -n 2 -m "not ansible and not lab and not cloud and not long" -o faulthandler_timeout=300 -o faulthandler_exit_on_timeout=true
# The tests start thousands of Python processes: without bytecode each of them compiles scaler and its libraries again.
unexport PYTHONDONTWRITEBYTECODE

# What the lab and the tests take from Debian: programs that make hosts, and what builds theirs where none are downloaded.
PACKAGES := git mmdebstrap systemd-container iproute2 iptables ipset nftables e2fsprogs openssh-client util-linux mount procps \
    golang-go gcc libc6-dev libseccomp-dev python3-venv git
# What the build of Kubernetes 1.20 takes besides.
OLD := dpkg-dev golang-github-modern-go-reflect2-dev

.PHONY: demo test check types roles bench long parts versions soak newest controllers lock format reference docs clean packages
.DELETE_ON_ERROR:

help:
	@sed -n 's/^## //p' Makefile

## make demo    a lab cluster on this machine, two workers added at once, pods on them (takes root)
demo: $(BIN)/.installed packages
	@scripts/demo.sh $(BIN)/scaler $(LAB)

## make test    every flow: linters, units, clouds on loopback, and the lab's real hosts (takes root)
test: PACKAGES += zsh ipmitool iputils-ping
test: packages check
	$(BIN)/python -m pytest tests/lab -m "alone and not long" --durations=5
	$(BIN)/python -m pytest tests -m "(ansible or cloud or lab) and not alone and not long" -n 2 --dist loadscope --durations=15

## make check   linters, types, unit tests: for every commit
check: $(BIN)/.installed
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/lint-imports --no-cache
	$(BIN)/yamllint .
	@$(MAKE) --no-print-directory --jobs=2 --output-sync types roles
	$(BIN)/python -m pytest $(UNITS)

# The two slowest linters, beside each other.
types: $(BIN)/.installed
	$(BIN)/mypy

roles: $(BIN)/.installed
	ANSIBLE_ROLES_PATH=playbooks/roles $(BIN)/ansible-lint --offline --profile production playbooks

## make long    every other scenario that has not passed on this commit; PART="verify jobs" SINCE=COMMIT AGAIN=1 JOBS=1 (takes root)
long: PACKAGES += $(OLD) buildah chromium ipmitool qemu-system-x86
long: $(BIN)/.installed packages
	$(BIN)/python -m scripts.long $(PART) $(SINCE:%=--since=%) $(JOBS:%=--jobs=%) $(if $(AGAIN),--again)

## make parts   the parts of make long, with their results on this commit, or SINCE=COMMIT
parts: $(BIN)/.installed
	@$(BIN)/python -m scripts.long $(PART) $(SINCE:%=--since=%) --jobs=0 || [ $$? = 1 ]

## make versions  the main flows on Kubernetes 1.20, 1.30, 1.34 and the newest, or on RELEASES="1.33 1.35.2" (takes root)
versions: PACKAGES += $(OLD)
versions: export RELEASES ?= 1.20 1.30 1.34 newest
versions: $(BIN)/.installed packages
	$(BIN)/python -m pytest tests/lab/test_versions.py -m long --durations=0

## make soak    random faults between random changes, for MINUTES, from SEED (takes root)
soak: $(BIN)/.installed packages
	$(BIN)/python -m tests.lab.soak --minutes $(MINUTES) $(if $(SEED),--seed $(SEED))

## make bench   measure and write docs/benchmarks.md; PART="start workers large masters network" ROUNDS=3 (takes root)
bench: PACKAGES += vde-wirefilter vdeplug
bench: $(BIN)/.installed packages
	$(BIN)/python -m benchmarks $(PART) $(if $(ROUNDS),--rounds $(ROUNDS))

## make format  write the code as the formatter wants it
format: $(BIN)/.installed
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

## make reference  write the generated blocks of docs/reference from the commands and the catalogs
reference: $(BIN)/.installed
	$(BIN)/python -m scripts.reference

## make docs    build the manual in docs/_build; a broken link fails
docs: $(BIN)/.installed
	$(BIN)/uv venv --quiet --allow-existing --python $(PYTHON) $(DOCS)
	$(BIN)/uv pip install --quiet --python $(DOCS) --editable '.[docs]'
	$(DOCS)/bin/sphinx-build --quiet --fail-on-warning --fresh-env docs docs/_build

## make newest  tests without lab hosts, on the newest releases that pyproject.toml allows
# The second set of tests runs on releases that some SDKs of clouds hold back: users without those SDKs get them.
newest: $(BIN)/.installed
	$(BIN)/uv venv --quiet --clear --python $(PYTHON) $(NEWEST)
	$(BIN)/uv pip install --quiet --python $(NEWEST) --editable '.[dev]'
	$(NEWEST)/bin/python -m pytest tests/contract/test_*_driver.py tests/contract/test_tke.py -n 2 --dist loadscope
	$(BIN)/uv pip install --quiet --python $(NEWEST) --upgrade --editable .
	$(NEWEST)/bin/python -m pytest $(UNITS)

## make controllers  tests without lab hosts, with each pair of Python and ansible-core in CONTROLLERS
controllers: $(BIN)/.installed
	for pair in $(CONTROLLERS); do \
	    $(BIN)/uv venv --quiet --clear --python $${pair%/*} $(NEWEST); \
	    $(BIN)/uv pip install --quiet --python $(NEWEST) --editable '.[dev]' "ansible-core==$${pair#*/}.*"; \
	    $(NEWEST)/bin/python -m pytest tests -n 2 -m "not lab and not cloud and not long"; \
	done

## make lock    write requirements.txt with the newest releases that pyproject.toml allows
lock: $(BIN)/.installed
	@echo hatchling | $(BIN)/uv pip compile --quiet --upgrade --universal --python-version 3.11 --extra dev \
	    --only-binary :all: --emit-build-options --generate-hashes --no-emit-index-url \
	    --custom-compile-command "make lock" --output-file requirements.txt pyproject.toml - >/dev/null

## make clean   take the demo's lab down and remove the virtual environment
clean:
	-$(BIN)/scaler lab down --name $(LAB)
	rm -rf $(VENV) $(NEWEST) $(DOCS)

packages:
	@missing=""; for package in $(PACKAGES); do \
	    [ "$$(dpkg-query -W -f '$${db:Status-Status}' $$package 2>/dev/null)" = installed ] || missing="$$missing $$package"; \
	done; \
	if [ -n "$$missing" ]; then \
	    echo "installing Debian packages:$$missing"; \
	    apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; \
	fi

$(BIN)/.installed: pyproject.toml requirements.txt
	@echo "installing scaler and its tools into $(VENV)"
	@scripts/install.sh $(VENV) $(PYTHON)
	@touch $@
