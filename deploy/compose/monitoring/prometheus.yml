global:
  scrape_interval: 5s
  evaluation_interval: 15s
rule_files: [alerts.yml]
scrape_configs:
  - job_name: vltava
    static_configs:
      - targets: ["vltava-1:7101", "vltava-2:7101", "vltava-3:7101"]
