---
name: Scheduled

"on":
  schedule:
    - cron: 17 1 * * 1-6
    - cron: 17 1 * * 0  # with make long
  workflow_dispatch:

permissions:
  contents: read

jobs:
  newest:
    runs-on: ubuntu-24.04
    timeout-minutes: 60
    steps:
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # tests run earlier releases from the history
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: sudo make packages PACKAGES=zsh
      - run: make newest

  targets:
    runs-on: ubuntu-24.04
    timeout-minutes: 5
    outputs:
      targets: ${{ steps.list.outputs.targets }}
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      # A job may take six hours, so each part of make long has its own.
      - id: list
        name: List the targets of make
        shell: python
        env:
          LONG: ${{ github.event.schedule != '17 1 * * 1-6' }}
          PYTHONPATH: .
        run: |
          import json, os, pathlib
          from scripts.long import parts
          long = parts.find(pathlib.Path("tests")) if os.environ["LONG"] == "true" else []
          with open(os.environ["GITHUB_OUTPUT"], "a") as output:
              print("targets=" + json.dumps(["test test-system", *(f"long PART={part.name}" for part in long)]), file=output)

  hosts:
    name: make ${{ matrix.target }}
    needs: targets
    runs-on: ubuntu-24.04
    timeout-minutes: 360
    strategy:
      fail-fast: false
      matrix:
        target: ${{ fromJSON(needs.targets.outputs.targets) }}
    # The lab needs root, and a file system that can be a layer of an overlay.
    container:
      image: python:3.15-bookworm
      options: --privileged --cgroupns=host --init
      volumes:
        - /var/lib/scaler-lab
        - /github/home/.cache
    steps:
      - run: apt-get update -qq && apt-get install -y -qq ca-certificates git make
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - run: make ${{ matrix.target }}
      - name: Show the log of make long
        if: failure() && startsWith(matrix.target, 'long')
        run: cat ~/.cache/scaler/long/*/*.log
