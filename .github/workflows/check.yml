---
name: Check

"on":
  pull_request:
  push:
    branches: [main]

permissions:
  contents: read

concurrency:
  group: ${{ github.workflow }}-${{ github.ref }}
  cancel-in-progress: true

jobs:
  tests:
    runs-on: ubuntu-24.04
    timeout-minutes: 90
    # The lab needs root, and a file system that can be a layer of an overlay.
    container:
      image: python:3.15-bookworm
      options: --privileged --cgroupns=host --init
      volumes:
        - /var/lib/scaler-lab
        - /github/home/.cache
    steps:
      - run: apt-get update -qq && apt-get install -y -qq ca-certificates git make zstd
      - uses: actions/checkout@v5
        with:
          fetch-depth: 0  # tests run earlier releases from the history
          persist-credentials: false
      - run: git config --system --add safe.directory "$GITHUB_WORKSPACE"
      - uses: actions/cache@v4
        with:
          path: ~/.cache/scaler/store
          key: store-${{ runner.arch }}-${{ hashFiles('scaler/lab/components/*', 'scaler/lab/image_parts/*') }}
      - run: make test
      - run: make test-system

  docs:
    runs-on: ubuntu-24.04
    timeout-minutes: 15
    steps:
      - uses: actions/checkout@v5
        with:
          persist-credentials: false
      - uses: actions/setup-python@v6
        with:
          python-version: "3.15"
      - run: make docs
