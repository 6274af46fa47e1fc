# A machine of "quorate manager" as a container, in which people work: with a shell, curl, rladmin and redis-benchmark. It takes the place of the
# images of Redis Enterprise in compose files: docs/containers.md. On Debian, since for tools that are typed a small image is worth little.
ARG QUORATE=ghcr.io/quorate/quorate:latest
FROM ${QUORATE} AS program

FROM debian:stable-slim
RUN apt-get update && \
    apt-get install -y --no-install-recommends ca-certificates curl iproute2 less procps redis-tools && \
    rm -rf /var/lib/apt/lists/* && \
    useradd --uid 999 --user-group --home-dir /data --shell /bin/bash quorate && \
    install -d -o quorate -g quorate /data && \
    for name in rladmin crdb-cli redis-server redis-cli; do ln -sf quorate "/usr/local/bin/$name"; done
COPY --from=program /usr/local/bin/quorate /usr/local/bin/quorate
COPY start.sh /usr/local/bin/start-manager
# Commands in the container find its manager by this.
ENV QUORATE_MANAGER_DIR="/data"
USER quorate
WORKDIR /data
VOLUME ["/data"]
EXPOSE 8443 9443 8070
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["curl", "-sfk", "-o", "/dev/null", "https://localhost:9443/v1/bootstrap"]
ENTRYPOINT ["start-manager"]
