# twemproxy in front of two clusters, with the same slots as haproxy.cfg. See docs/how-to/sharding.md.
#
#     nutcracker -c examples/sharding/nutcracker.yml -a 127.0.0.1

counters:
  listen: 127.0.0.1:6379
  redis: true
  # crc32a is HAProxy's crc32. The two proxies' consistent hashes (ketama) do not agree, so both use fixed slots.
  hash: crc32a
  distribution: modula
  hash_tag: "{}"
  # Ejecting a cluster would move its keys to the other clusters.
  auto_eject_hosts: false
  timeout: 15000
  # Each line is ADDRESS:WEIGHT NAME. The weight is the number of consecutive slots, and the weights add up to 64.
  # twemproxy sorts the lines by name, so each is named after its first slot, with two digits.
  servers:
    - 127.0.0.1:6380:32 slot00
    - 127.0.0.1:6381:32 slot32
