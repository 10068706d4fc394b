# Two gateways that stand by for each other, their database, and a proxy at port 1883 of this machine. For trying it out:
# a real site has them on separate machines. Run it from this folder:
#   printf %s 'a long password' > password.txt
#   docker compose -f compose.standby.yaml up -d
#   docker compose -f compose.standby.yaml kill a
# MQTT requires user "tidegate" and that password. More: docs/features/standby.md.
x-tidegate: &tidegate
  build: { context: ../.., dockerfile: etc/docker/Dockerfile }
  image: tidegate
  restart: unless-stopped
  cap_drop: [ALL]
  security_opt: ["no-new-privileges:true"]
  stop_grace_period: 15s
  # The image asks /readyz, which only the owner answers with 200.
  healthcheck: { disable: true }
x-broker: &broker
  TIDEGATE_LISTEN: "0.0.0.0"
  TIDEGATE_PASSWORD_FILE: /run/secrets/tidegate_password
  TIDEGATE__persistence__url: postgres://tidegate@db/tidegate
  TIDEGATE__persistence__password_file: /run/secrets/tidegate_password
services:
  db:
    image: postgres:15
    restart: unless-stopped
    environment: { POSTGRES_USER: tidegate, POSTGRES_PASSWORD_FILE: /run/secrets/tidegate_password }
    secrets: [tidegate_password]
    volumes: ["database:/var/lib/postgresql/data"]
  a: { <<: *tidegate, hostname: a, environment: *broker, secrets: [tidegate_password] }
  b: { <<: *tidegate, hostname: b, environment: *broker, secrets: [tidegate_password] }
  proxy:
    <<: *tidegate
    command: [start, -c, /etc/tidegate/proxy.conf]
    configs: [{ source: proxy, target: /etc/tidegate/proxy.conf }]
    ports: ["127.0.0.1:1883:11883"]
configs:
  proxy: { file: ./standby-proxy.conf }
secrets:
  tidegate_password: { file: ./password.txt }
volumes:
  database: {}
