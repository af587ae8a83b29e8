# Traefik checks the policy `edge` for each client address, and passes allowed requests to the application on port 3000.
# Create the policy with `--subjects ip`, so that all addresses of an IPv6 client share one limit.
#
#     cd examples/gateways && traefik --configFile=traefik.yaml
#
# Except for a local development cluster, set RAFTALLY_GATEWAY_TOKEN to a token with the permission `limit`.
# docs/how-to/gateways.md explains this file and traefik-routes.yaml.

global:
  checkNewVersion: false
  sendAnonymousUsage: false

entryPoints:
  web:
    address: 127.0.0.1:8080
  # forwardAuth takes one URL, and has no setting for its timeout. It therefore calls this entry point, which balances
  # the checks over the nodes and adds the token. Keep it on the loopback address.
  raftally:
    address: 127.0.0.1:8081
    forwardedHeaders:
      trustedIPs: [127.0.0.1]

providers:
  file:
    filename: traefik-routes.yaml
