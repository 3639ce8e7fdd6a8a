# Scrapes the members of cluster/three-nodes with a client certificate.
scrape_configs:
  - job_name: leasehold
    scheme: https
    tls_config:
      ca_file: /etc/prometheus/leasehold/ca.crt
      cert_file: /etc/prometheus/leasehold/client.crt
      key_file: /etc/prometheus/leasehold/client.key
    static_configs:
      - targets: ["10.0.0.1:2379", "10.0.0.2:2379", "10.0.0.3:2379"]

rule_files:
  - /etc/prometheus/leasehold/alerts.yaml
