# Scrapes one gateway and loads the alert rules beside this file. The gateway needs
# `metrics { bind = "127.0.0.1:9100" }`.
global:
  scrape_interval: 15s

rule_files:
  - tidegate.rules.yml

scrape_configs:
  - job_name: tidegate
    static_configs:
      - targets: ["127.0.0.1:9100"]
