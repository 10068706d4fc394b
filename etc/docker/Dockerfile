# The gateway as an image for linux/amd64, arm64 and arm/v7. Build it from the root of the sources:
#   docker build -f etc/docker/Dockerfile -t tidegate .
#   docker buildx build -f etc/docker/Dockerfile --platform linux/amd64,linux/arm64,linux/arm/v7 -t tidegate .
# A builder that is itself arm/v7 needs --build-arg NODE=22.
# How to run it: docs/start/containers.md.
ARG NODE=24

# The build runs on the builder's architecture: it produces JavaScript, and npm fetches the target's native packages.
FROM --platform=$BUILDPLATFORM docker.io/library/node:${NODE}-bookworm-slim AS build
ARG TARGETARCH
WORKDIR /build
COPY . .
RUN npm ci --ignore-scripts --no-audit --no-fund \
 && npx --no-install tsx scripts/build.ts \
 && npx --no-install tsx scripts/release/dist.ts "$(echo "$TARGETARCH" | sed 's/^arm$/armhf/')" \
 && mkdir /out \
 && tar -xzf release/tidegate-*.tar.gz -C /out \
 && cd /out/tidegate \
 && rm -rf dist/types \
 && if [ "$TARGETARCH" != arm ]; then rm -rf node_modules/libsql node_modules/@libsql node_modules/@neon-rs; fi

FROM docker.io/library/node:${NODE}-bookworm-slim AS node-amd64
FROM docker.io/library/node:${NODE}-bookworm-slim AS node-arm64
# Node.js 24 has no official build for arm/v7. Debian's has no node:sqlite, so this image keeps libsql.
FROM docker.io/library/debian:trixie-slim AS node-arm
RUN apt-get update \
 && apt-get install -y --no-install-recommends nodejs ca-certificates \
 && rm -rf /var/lib/apt/lists/*

# Older versions of buildah do not set the variable here. The default also serves arm64.
FROM node-${TARGETARCH:-amd64}
LABEL org.opencontainers.image.title="tidegate" \
      org.opencontainers.image.description="Edge gateway that bridges MQTT and NNG pub/sub" \
      org.opencontainers.image.licenses="MIT"
# Node.js is started directly; npm and yarn are not needed.
RUN groupadd --gid 10001 tidegate \
 && useradd --uid 10001 --gid 10001 --no-create-home --home-dir /var/lib/tidegate --shell /usr/sbin/nologin tidegate \
 && install -d -o 10001 -g 10001 -m 0750 /var/lib/tidegate /run/tidegate \
 && install -d /etc/tidegate \
 && install -d -o 10001 -g 10001 -m 0700 /etc/tidegate/tidegate.d \
 && rm -rf /usr/local/lib/node_modules /usr/local/bin/npm /usr/local/bin/npx /usr/local/bin/corepack /opt/yarn-* \
      /usr/local/bin/yarn /usr/local/bin/yarnpkg
COPY --from=build /out/tidegate /usr/lib/tidegate
COPY etc/docker/tidegate.conf /etc/tidegate/tidegate.conf
COPY --chmod=0755 etc/docker/entrypoint.sh /usr/local/bin/tidegate-entrypoint
RUN ln -s /usr/lib/tidegate/dist/main.js /usr/local/bin/tidegate
# By default, glibc keeps freed memory for each thread, which adds about 7 MB.
ENV MALLOC_ARENA_MAX=1
USER 10001:10001
WORKDIR /var/lib/tidegate
VOLUME ["/var/lib/tidegate", "/run/tidegate"]
EXPOSE 1883 8081
STOPSIGNAL SIGTERM
# An uplink that is away or a disk that fails leaves the gateway healthy: it serves, and a restart would not help.
HEALTHCHECK --interval=30s --timeout=5s --start-period=20s --retries=3 \
  CMD ["node", "-e", "fetch('http://127.0.0.1:8081/readyz?only=listeners').then((r) => process.exit(r.ok ? 0 : 1), () => process.exit(1))"]
ENTRYPOINT ["tidegate-entrypoint"]
CMD ["start", "-c", "/etc/tidegate/tidegate.conf"]
