# The gateway with Prometheus and Grafana:
#   docker compose -f compose.yaml -f compose.monitoring.yaml up -d
# Prometheus: http://127.0.0.1:9090. Grafana: http://127.0.0.1:3000 (set GRAFANA_PASSWORD), dashboard "Tidegate". The
# gateway's metrics need no password but are only reachable on the network of these three containers.
services:
  tidegate:
    environment:
      TIDEGATE__metrics__bind: "0.0.0.0:9100"
      TIDEGATE__metrics__auth: none
  prometheus:
    image: docker.io/prom/prometheus:v3.5.0
    restart: unless-stopped
    depends_on: { tidegate: { condition: service_healthy } }
    ports: ["127.0.0.1:9090:9090"]
    volumes:
      - ./prometheus.yml:/etc/prometheus/prometheus.yml:ro
      - ../prometheus/tidegate.rules.yml:/etc/prometheus/tidegate.rules.yml:ro
      - prometheus:/prometheus
  grafana:
    image: docker.io/grafana/grafana:12.1.1
    restart: unless-stopped
    depends_on: [prometheus]
    environment:
      GF_SECURITY_ADMIN_PASSWORD: ${GRAFANA_PASSWORD:?set GRAFANA_PASSWORD}
      GF_ANALYTICS_REPORTING_ENABLED: "false"
    ports: ["127.0.0.1:3000:3000"]
    volumes:
      - ./grafana-datasource.yml:/etc/grafana/provisioning/datasources/tidegate.yml:ro
      - ./grafana-dashboards.yml:/etc/grafana/provisioning/dashboards/tidegate.yml:ro
      - ../grafana:/var/lib/grafana/dashboards:ro
      - grafana:/var/lib/grafana
volumes:
  prometheus: {}
  grafana: {}
