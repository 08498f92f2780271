global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: vltava
    scheme: https
    tls_config:
      ca_file: /run/secrets/ca.pem
    basic_auth:
      username: prometheus
      password_file: /run/secrets/prometheus.password
    static_configs:
      - targets: ["vltava-1:7101", "vltava-2:7101", "vltava-3:7101"]
