# Scrapes a local cluster (`npm start`) and loads the alerting rules. For another cluster, replace the targets with the
# HTTP addresses of all its nodes. Each node reports only its own metrics.
global:
  scrape_interval: 5s
  evaluation_interval: 5s

rule_files:
  - raftally.rules.yaml

scrape_configs:
  # The alerts group nodes by job. Use one job per cluster, with a name that starts with "raftally".
  - job_name: raftally
    # For nodes with a certificate:
    #scheme: https
    #tls_config: { ca_file: ca.pem }
    # A production cluster needs an API token. Put any valid token into this file. To see the names of policies, it must
    # read every key.
    #authorization: { credentials_file: prometheus.token }
    static_configs:
      - targets: ["127.0.0.1:4000", "127.0.0.1:4001", "127.0.0.1:4002"]
