# scaler in a container: docs/how-to/install-and-upgrade.md. BASE: Debian or Ubuntu whose python3 is 3.15.
ARG BASE=python:3.15-slim

FROM ${BASE} AS build
ARG EXTRAS=autoscaler
COPY . /src
# The versions of requirements.txt. pip cannot check its hashes, because a directory has none.
RUN sed -E '/^ *--|^--/d; s/ \\$//' /src/requirements.txt >/constraints.txt \
    && python3 -m venv /opt/scaler \
    && /opt/scaler/bin/pip install --no-cache-dir --constraint /constraints.txt "/src[${EXTRAS}]"

FROM ${BASE}
RUN apt-get update \
    && DEBIAN_FRONTEND=noninteractive apt-get install --yes --no-install-recommends \
        ca-certificates git libnss-wrapper openssh-client tzdata \
    && apt-get clean && rm -rf /var/lib/apt/lists/*
COPY --from=build /opt/scaler /opt/scaler
COPY scripts/container.sh /usr/local/bin/scaler-container
COPY scripts/cronjob.sh /usr/local/bin/scaler-cronjob
ENV PATH=/opt/scaler/bin:$PATH
WORKDIR /work
ENTRYPOINT ["scaler-container"]
