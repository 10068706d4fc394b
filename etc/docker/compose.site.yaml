# A site that is run from a desk (docs/features/sites.md): no console, and nothing but MQTT on this machine's port 1883.
# Put ca.pem, anna.pub, site.pem, site.key and passwd into a folder "secrets" that user 10001 can read. Then:
#   SITE=plant-1 BROKER=tls+mqtt-tcp://central.example.com:8883 docker compose -f compose.site.yaml up -d
# How to update it: docs/features/updaters.md.
services:
  tidegate:
    build: { context: ../.., dockerfile: etc/docker/Dockerfile }
    image: tidegate
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      SITE: ${SITE:?the name of this site}
      BROKER: ${BROKER:?the address of the central broker}
      # The restart policy starts the gateway again, so `ctl restart` may end it.
      TIDEGATE_SUPERVISED: "1"
    ports: ["1883:1883"]
    volumes:
      - ./site.conf:/etc/tidegate/tidegate.conf:ro
      - ${SECRETS:-./secrets}:/run/secrets:ro
      # Roll-outs are kept here.
      - kept:/etc/tidegate/tidegate.d
      - state:/var/lib/tidegate
      - ipc:/run/tidegate
    # For the control socket of `tidegate ctl`.
    tmpfs: [/tmp]
    # balena restarts an unhealthy container. That mends no line and no queue, so the gateway only has to answer.
    healthcheck:
      test: [CMD, tidegate, ctl, -c, /etc/tidegate/tidegate.conf, status]
      # Opening or migrating a large store on a slow disk takes minutes.
      start_period: 15m
      interval: 1m
      timeout: 30s
    stop_grace_period: 15s
volumes:
  kept: {}
  state: {}
  ipc: {}
