# The gateway and a local analytics process that share a volume of ipc sockets:
#   docker compose -f compose.yaml -f compose.analytics.yaml up -d
#   docker compose logs -f worker
# The worker here prints each frame that the bridge "out" sends (sensors:21.5). Put your own image in its place: it
# needs the volume, and dials ipc:///run/tidegate/out.ipc (sub0) and ipc:///run/tidegate/in.ipc (pub0). For eKuiper see
# docs/jobs/analytics.md.
services:
  worker:
    image: tidegate
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    depends_on: { tidegate: { condition: service_healthy } }
    command: [nng, sub, --dial, "ipc:///run/tidegate/out.ipc", --topic, sensors]
    healthcheck: { disable: true }
    volumes: ["ipc:/run/tidegate"]
