# The container image, with the habits of the one of Redis: docs/install.md has examples. packaging/image/build.sh makes the same image without
# a container engine: it reads the part below FROM scratch, so what an image has is said here alone.
#
# For another processor than this machine's "docker build --platform" has the first part emulated, which is slow: "make packages" compiles there.
# Naming $BUILDPLATFORM would be quicker, and engines without BuildKit refuse it.
FROM golang:1.27 AS build
WORKDIR /src
COPY go.mod go.sum ./
RUN go mod download
COPY . .
RUN CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /quorate . && \
    CGO_ENABLED=0 go build -trimpath -ldflags='-s -w' -o /entrypoint ./packaging/entrypoint && \
    packaging/image/busybox.sh "$(dpkg --print-architecture)" /busybox && packaging/image/tree.sh /quorate /entrypoint /busybox /image

FROM scratch
ARG VERSION=unknown
LABEL org.opencontainers.image.title="Quorate" \
      org.opencontainers.image.description="A strongly consistent store that speaks the Redis protocol" \
      org.opencontainers.image.source="https://github.com/quorate/quorate" \
      org.opencontainers.image.licenses="Apache-2.0" \
      org.opencontainers.image.version="$VERSION"
COPY --from=build /image/root /
# Redis's user has this number: volumes of its image open here, and those of this one there.
COPY --from=build --chown=999:999 /image/data /data
ENV PATH="/usr/local/bin:/usr/bin:/bin"
# A container's port is reached by its neighbours, and by others only where somebody publishes it. All of them are other machines to the
# server, which refuses those while it has no password (protected-mode): nobody could use a container started without one. So this turns it
# off, as the image of Redis does, until a password is set. Publish the port of a server without one on 127.0.0.1 only, and with
# --network host, where nothing stands before it, set "--protected-mode yes".
ENV QUORATE_ISOLATED="yes"
USER 999:999
WORKDIR /data
VOLUME ["/data"]
EXPOSE 6379
# Any answer will do, also that data is being loaded or a majority is missing: to end such a server helps nobody.
HEALTHCHECK --interval=10s --timeout=5s --start-period=30s --retries=3 CMD ["redis-cli", "ping"]
ENTRYPOINT ["docker-entrypoint.sh"]
CMD ["redis-server"]
