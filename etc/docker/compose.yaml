# One gateway, reachable at ports 1883 (MQTT) and 8081 (console) of this machine only; drop "127.0.0.1:" to open them to
# the network. Run it from this folder:
#   printf %s 'a long password' > password.txt
#   docker compose up -d
# MQTT and the console then require user "tidegate" and that password. More: docs/start/containers.md.
services:
  tidegate:
    build: { context: ../.., dockerfile: etc/docker/Dockerfile }
    image: tidegate
    restart: unless-stopped
    read_only: true
    cap_drop: [ALL]
    security_opt: ["no-new-privileges:true"]
    environment:
      TIDEGATE_LISTEN: "0.0.0.0"
      TIDEGATE_PASSWORD_FILE: /run/secrets/tidegate_password
      TIDEGATE_SUPERVISED: "1"
    secrets: [tidegate_password]
    ports: ["127.0.0.1:1883:1883", "127.0.0.1:8081:8081"]
    volumes: ["state:/var/lib/tidegate", "kept:/etc/tidegate/tidegate.d", "ipc:/run/tidegate"]
    # For the control socket of `tidegate ctl`.
    tmpfs: [/tmp]
    stop_grace_period: 15s
secrets:
  tidegate_password: { file: ./password.txt }
volumes:
  state: {}
  kept: {}
  ipc: {}
