# Two commands matter: `make demo` shows the main job, `make test` runs the quick tests. Both install what they need.
SHELL := /bin/bash
.SHELLFLAGS := -euo pipefail -c
PYTHON ?= python3.15
VENV := .venv
BIN := $(VENV)/bin
NEWEST := cache/newest
DOCS := cache/docs
LINTED := cache/linted
REPORTS := cache/demo
LAB := demo
MINUTES ?= 10
# A unit test that hangs fails after five minutes, with the stacks of its threads.
NO_HANG := -o faulthandler_timeout=300 -o faulthandler_exit_on_timeout=true
UNITS := tests -n 2 --dist worksteal $(NO_HANG)
UNIT_MARKERS := not ansible and not lab and not cloud and not long
STAGE := scripts/stage.sh
PYTEST := $(BIN)/python -m pytest
FILL_STORE := $(STAGE) "components for the store" $(BIN)/python -m scripts.fill_store
LONG = $(PART) $(SINCE:%=--since=%) $(TURN:%=--turn=%) $(if $(filter-out 0,$(ALL)),--all)
# The tests start thousands of Python processes: without bytecode each of them compiles scaler and its libraries again.
unexport PYTHONDONTWRITEBYTECODE
# Some libraries behave differently in CI; the tests should not.
unexport CI

# What the lab and the tests take from Debian: programs that make hosts, and what builds theirs where none are downloaded.
PACKAGES := git mmdebstrap systemd-container iproute2 iptables ipset nftables e2fsprogs openssh-client util-linux mount procps \
    golang-go gcc libc6-dev libseccomp-dev pkgconf python3-venv debian-archive-keyring skopeo
# What the build of Kubernetes 1.20 takes besides.
OLD := dpkg-dev golang-github-modern-go-reflect2-dev

# NO_LAB is why this machine cannot run a lab. That is known before anything is installed.
ONLY_WITH_LAB := long conformance versions soak bench $(if $(CI),test-system)
HOW := For real hosts, run this as root on Debian 12 or newer, for example in a virtual machine.
ifneq ($(filter demo test-system $(ONLY_WITH_LAB),$(MAKECMDGOALS)),)
  export NO_LAB := $(or $(NO_LAB),$(shell $(PYTHON) -B -m scripts.machine $(MAKECMDGOALS) || echo failed))
  export SIMULATED := The hosts and their clock are simulated, because $(NO_LAB). $(HOW)
  export LEFT_OUT := All tests on the lab's hosts are left out, because $(NO_LAB). $(HOW)
  ifeq ($(NO_LAB),failed)
    $(error $(PYTHON) cannot check this machine. scaler needs Python 3.15: install it, or name it with PYTHON=PATH)
  else ifneq ($(and $(NO_LAB),$(filter $(ONLY_WITH_LAB),$(MAKECMDGOALS))),)
    $(error make $(MAKECMDGOALS) needs a lab$(if $(CI), in CI), but $(NO_LAB))
  else ifneq ($(NO_LAB),)
    $(info $(if $(filter demo,$(MAKECMDGOALS)),$(SIMULATED),$(LEFT_OUT)))
  endif
endif

.PHONY: demo test test-system store check lint style types roles bench long parts conformance versions soak newest lock format reference docs clean packages
.DELETE_ON_ERROR:

help:
	@sed -n 's/^## //p' Makefile

## make demo    a cluster on this machine gets two workers and two masters; simulated where no lab can run
demo: $(BIN)/.installed $(if $(NO_LAB),,packages)
ifeq ($(NO_LAB),)
	@scripts/demo.sh $(BIN)/scaler $(LAB)
else
	@$(BIN)/python -m scripts.simulated_demo $(REPORTS)
	@echo; echo Open the reports in a browser: $(REPORTS)/*.html
	@echo "All commands: $(BIN)/scaler --help"
	@echo "$$SIMULATED"
endif

## make test    linters, types and the quick tests; needs no root, no Go and no hosts
test: $(BIN)/.installed
	@rm -rf $(LINTED)
	@$(STAGE) "linters and types" $(MAKE) --no-print-directory --jobs=2 lint
	@$(STAGE) "quick tests" $(PYTEST) -q $(UNITS) -m quick
	@echo "make test-system adds real hosts, a real API server, the clouds' servers, Ansible and the other commands."

## make test-system  the rest of the gate: commands, Ansible, clouds on loopback, and the lab's hosts where a lab can run
test-system: PACKAGES += zsh jq ipmitool iputils-ping
test-system: store
	@$(STAGE) "commands and programs" $(PYTEST) $(UNITS) -m "not quick and $(UNIT_MARKERS)" --durations=10
	@$(STAGE) "Ansible and clouds" $(PYTEST) tests -n 2 --dist loadscope --durations=10 \
	    -m "(ansible or cloud) and not quick and not lab and not long"
ifeq ($(NO_LAB),)
	@$(STAGE) "hosts" $(PYTEST) tests/lab -n 2 --dist loadscope -m "gate and not long" --durations=10
else
	@echo "$$LEFT_OUT Other skipped tests are listed above, with their reasons."
endif

store: $(BIN)/.installed $(if $(NO_LAB),,packages)
	@$(FILL_STORE)

## make check   for each commit: linters, types, and the quick tests of the changed folders; SINCE=COMMIT
check: $(BIN)/.installed
	@$(MAKE) --no-print-directory --jobs=2 lint
	@$(BIN)/python -m scripts.check $(SINCE:%=--since=%) -q -n2 --dist=worksteal

lint: types style $(LINTED)/yaml roles

roles: $(LINTED)/roles

types: $(BIN)/.installed
	$(BIN)/mypy

style: $(BIN)/.installed
	$(BIN)/ruff format --check .
	$(BIN)/ruff check .
	$(BIN)/lint-imports --cache-dir $(LINTED)/imports

# These two have no cache: they run if one of their files is newer than their last success.
$(LINTED)/yaml: $(BIN)/.installed $(wildcard .yamllint* $(shell git ls-files -co --exclude-standard '*.yml' '*.yaml' 2>/dev/null))
	$(BIN)/yamllint .
	@mkdir -p $(@D) && touch $@

$(LINTED)/roles: $(BIN)/.installed $(wildcard .ansible-lint* $(shell find playbooks -name __pycache__ -prune -o -print))
	ANSIBLE_ROLES_PATH=playbooks/roles $(BIN)/ansible-lint --offline --profile production playbooks
	@mkdir -p $(@D) && touch $@

## make long    the other tests that have not passed, or those changed SINCE=COMMIT; PART="verify jobs" ALL=1 (takes root)
long: PACKAGES += $(OLD) buildah chromium ipmitool qemu-system-x86
long: export SCALER_TEST_KUBERNETES ?= newest
long: $(BIN)/.installed packages
	$(BIN)/python -m scripts.long $(LONG) --fill-store='$(FILL_STORE)' \
	    $(JOBS:%=--jobs=%) $(if $(filter-out 0,$(AGAIN)),--again)

## make parts   the parts of make long, with their results; SINCE=COMMIT shows which are unchanged
parts: $(BIN)/.installed
	@$(BIN)/python -m scripts.long $(LONG) --jobs=0 || [ $$? = 1 ]

## make conformance  Kubernetes' own tests on a lab cluster; GROUP="apps network" FOCUS=DNS SINCE=COMMIT KEEP=1 (takes root)
conformance: PACKAGES += bzip2
conformance: $(BIN)/.installed packages
	$(BIN)/python -m scripts.conformance $(GROUP) --focus="$${FOCUS:-}" $(SINCE:%=--since=%) $(JOBS:%=--jobs=%) \
	    $(if $(filter-out 0,$(AGAIN)),--again) $(if $(filter-out 0,$(KEEP)),--keep)

## make versions  the main flows on Kubernetes 1.20, 1.30, 1.34 and the newest, or on RELEASES="1.33 1.35.2" (takes root)
versions: PACKAGES += $(OLD)
versions: export RELEASES ?= 1.20 1.30 1.34 newest
versions: $(BIN)/.installed packages
	$(PYTEST) tests/lab/test_versions.py -m long --durations=0

## make soak    random commands and faults on hosts, for MINUTES, from SEED; each seed has its own lab (takes root)
soak: $(BIN)/.installed packages
	$(BIN)/python -u -m tests.lab.soak --minutes $(MINUTES) $(if $(SEED),--seed $(SEED))

## make bench   measure and write docs/benchmarks.md; PART="workers large" ROUNDS=3 (takes root)
bench: PACKAGES += vde-wirefilter vdeplug
bench: $(BIN)/.installed packages
	$(BIN)/python -m benchmarks $(PART) $(if $(ROUNDS),--rounds $(ROUNDS))

## make format  write the code as the formatter wants it
format: $(BIN)/.installed
	$(BIN)/ruff format .
	$(BIN)/ruff check --fix .

## make reference  write the generated blocks of docs/ and contributing/ from the commands and the catalogs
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
	$(NEWEST)/bin/python -m pytest $(UNITS) -m "$(UNIT_MARKERS)"

## make lock    write requirements.txt with the newest releases that pyproject.toml allows
lock: $(BIN)/.installed
	@echo hatchling | $(BIN)/uv pip compile --quiet --upgrade --universal --python-version 3.15 --extra dev \
	    --only-binary :all: --emit-build-options --generate-hashes --no-emit-index-url \
	    --custom-compile-command "make lock" --output-file requirements.txt pyproject.toml - >/dev/null

## make clean   take the demo's lab down and remove the virtual environment
clean:
	-$(BIN)/scaler lab down --name $(LAB)
	rm -rf $(VENV) $(NEWEST) $(DOCS) $(LINTED) $(REPORTS)

packages:
	@missing=""; for package in $(PACKAGES); do \
	    [ "$$(dpkg-query -W -f '$${db:Status-Status}' $$package 2>/dev/null)" = installed ] || missing="$$missing $$package"; \
	done; \
	if [ -n "$$missing" ]; then \
	    echo "installing Debian packages:$$missing"; \
	    apt-get update -qq && DEBIAN_FRONTEND=noninteractive apt-get install -y -qq --no-install-recommends $$missing >/dev/null; \
	fi

$(BIN)/.installed: pyproject.toml requirements.txt
	@$(STAGE) "installing scaler and its tools into $(VENV)" scripts/install.sh $(VENV) $(PYTHON)
	@touch $@
