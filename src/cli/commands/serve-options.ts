/**
 * The options of `raftally serve`. They have their own file to avoid an import cycle between the command's declaration
 * (nodes.ts) and its implementation (serve.ts).
 */

import { dnsName } from "../discovery.ts";
import { defaulted, durationOption, optional, SHARED, toggle, type Values } from "../options.ts";
import {
  address,
  addresses,
  addressOrOff,
  choice,
  detours,
  duration,
  members,
  path,
  wholeNumber,
} from "../values.ts";

/**
 * How a new node joins a cluster. `wait`: only after `raftally member add`. `learner`: at once, without a vote.
 * `voter`: as a learner that is promoted when it has caught up.
 */
export type JoinAs = "wait" | "learner" | "voter";

/**
 * How long a node with an empty data directory waits for an existing cluster to contact it, before it forms a new
 * cluster. This is long enough because running members redial a missing peer at least once a second (`reconnectMsMax`
 * in src/transport).
 */
const BOOTSTRAP_WAIT_MS = 2_000;

export const SERVE_OPTIONS = {
  id: SHARED.id,
  clusterId: SHARED.clusterId,
  members: optional("members", {
    env: "RAFTALLY_MEMBERS",
    placeholder: "LIST",
    help:
      "All members, this one included: ID=HOST:PORT@URL, separated by commas. HOST:PORT is where the other " +
      "nodes reach it, URL where clients do. Without it, the node is the only one (--new-cluster) or joins.",
    read: members,
    isList: true,
  }),
  newCluster: toggle(
    "new-cluster",
    "Form a new cluster with this node as its only member. Give it once, at the first start, and never " +
      "in a unit file: without it, a node that lost its disk is refused instead of starting with no " +
      "counts. So it has no variable, and does nothing if the directory holds a node.",
  ),
  foundingWait: defaulted("founding-wait", BOOTSTRAP_WAIT_MS, {
    env: "RAFTALLY_FOUNDING_WAIT",
    placeholder: "TIME",
    fallbackLabel: "2s",
    help:
      "How long the first start looks for members of an older cluster of the same name before it forms a " +
      "new one. If the founders have lost their disks, this keeps them from counting from zero.",
    read: duration(0, 600_000),
  }),
  listen: SHARED.listen,
  listenPeer: SHARED.listenPeer,
  listenProbes: optional("listen-probes", {
    env: "RAFTALLY_LISTEN_PROBES",
    placeholder: "HOST:PORT",
    help:
      "Answer /livez and /readyz at this address too. It answers at once, however many clients there are at the other " +
      "one, if only probes reach it.",
    read: address,
  }),
  listenRedis: optional("listen-redis", {
    env: "RAFTALLY_LISTEN_REDIS",
    placeholder: "HOST:PORT",
    help:
      "Where to answer clients that speak to Redis, or off. If not given, at 127.0.0.1, 300 above the port of --listen, unless that " +
      "port is in use.",
    read: addressOrOff,
  }),
  httpThreads: defaulted("http-threads", 1, {
    env: "RAFTALLY_HTTP_THREADS",
    placeholder: "N",
    fallbackLabel: "1",
    help:
      "Threads that answer clients, 1 to 16. One answers some 25,000 increments a second and leaves a core to the " +
      "rest of the node; more help where there are more cores. Needs Linux or FreeBSD.",
    read: wholeNumber(1, 16),
  }),
  tlsCert: optional("tls-cert", {
    env: "RAFTALLY_TLS_CERT",
    placeholder: "FILE",
    help:
      "The certificate of this node in PEM form, followed by those that lead to its authority. With it, the ports for " +
      "clients answer https and rediss as well as http and redis. A changed file is taken over within 10 s.",
    read: path,
  }),
  tlsKey: optional("tls-key", {
    env: "RAFTALLY_TLS_KEY",
    placeholder: "FILE",
    help: "The private key that belongs to --tls-cert, in PEM form, without a passphrase.",
    read: path,
  }),
  tlsOnly: {
    ...toggle(
      "tls-only",
      "Redirect http to https, and refuse Redis clients without TLS. Only /livez and /readyz still answer http, for health " +
        "checks.",
    ),
    env: "RAFTALLY_TLS_ONLY",
  },
  tlsCa: SHARED.tlsCa,
  advertise: SHARED.advertise,
  advertisePeer: SHARED.advertisePeer,
  dial: optional("dial", {
    env: "RAFTALLY_DIAL",
    placeholder: "ADDRESS=WAY[,…]",
    help:
      "Connect to WAY instead of the peer address ADDRESS, both HOST:PORT: for a tunnel, a proxy, or NAT. " +
      "This changes only what this node dials, not the addresses that the cluster knows.",
    read: detours,
    isList: true,
  }),
  join: optional("join", {
    env: "RAFTALLY_JOIN",
    placeholder: "HOST:PORT[,…]",
    help:
      "Peer addresses of members of a running cluster, which a node with an empty data directory joins. A " +
      "node that already belongs to a cluster ignores them.",
    read: addresses,
    isList: true,
  }),
  discover: optional("discover", {
    env: "RAFTALLY_DISCOVER",
    placeholder: "dns:NAME:PORT",
    help:
      "Like --join, with all addresses (A or AAAA) that DNS has for NAME, looked up at each attempt: for a " +
      "headless service of Kubernetes, or a network alias of Docker Compose.",
    read: dnsName,
  }),
  joinAs: defaulted("join-as", "learner", {
    env: "RAFTALLY_JOIN_AS",
    placeholder: "WHAT",
    fallbackLabel: "learner",
    help:
      "wait: join only after raftally member add. learner: join at once, without a vote. voter: join as a " +
      "learner, and get a vote after catching up.",
    read: choice<JoinAs>("wait", "learner", "voter"),
  }),
  autoremoveAfter: optional("autoremove-after", {
    env: "RAFTALLY_AUTOREMOVE_AFTER",
    placeholder: "TIME",
    help:
      "While this node leads, remove members that were silent for this long; a voter only if there are " +
      "more than --wanted-voters, and a majority is reachable. A removed node can return only under a new " +
      "id. Without this option, no member is removed automatically.",
    read: duration(1_000, 2_592_000_000),
  }),
  wantedVoters: defaulted("wanted-voters", 3, {
    env: "RAFTALLY_WANTED_VOTERS",
    placeholder: "N",
    fallbackLabel: "3",
    help: "Minimum number of voters that --autoremove-after leaves, 1 to 9.",
    read: wholeNumber(1, 9),
  }),
  cacheMb: defaulted("cache-mb", 128, {
    env: "RAFTALLY_CACHE_MB",
    placeholder: "MIB",
    fallbackLabel: "128",
    help:
      "How many MiB of memory a node may use for cached counters and for changes that are not in SQLite yet. " +
      "A counter takes about 100 bytes plus its key. Other counters are read from disk when they are needed.",
    read: wholeNumber(1, 2_048),
  }),
  catchUpLogMb: defaulted("catch-up-log-mb", 1_024, {
    env: "RAFTALLY_CATCH_UP_LOG_MB",
    placeholder: "MIB",
    fallbackLabel: "1024",
    help:
      "How many MiB of compacted log a leader may keep on disk for followers that are catching up; 0 for none. " +
      "It must hold the writes that arrive while a follower loads a snapshot.",
    read: wholeNumber(0, 16_777_216),
  }),
  writes: SHARED.writes,
  badges: SHARED.badges,
  allowOrigin: SHARED.allowOrigin,
  rateLimit: SHARED.rateLimit,
  exportCounters: {
    ...toggle(
      "export-counters",
      "Also export the values of the first 1,000 counters, in order of key, to Prometheus, as " +
        "raftally_counter{key=...}.",
    ),
    env: "RAFTALLY_EXPORT_COUNTERS",
  },
  data: SHARED.data,
  secret: SHARED.secret,
  secretFile: SHARED.secretFile,
  nextSecretFile: optional("next-secret-file", {
    env: "RAFTALLY_NEXT_SECRET_FILE",
    placeholder: "FILE",
    help:
      "Accept the secret in this file as well, to change the secret while the cluster runs. The file may be missing or " +
      "empty, and is read again when it changes.",
    read: path,
  }),
  heartbeatInterval: durationOption(
    "heartbeat-interval",
    50,
    [10, 5_000],
    "Time between heartbeats of a leader. Increase it for nodes far apart.",
  ),
  electionTimeout: durationOption(
    "election-timeout",
    300,
    [30, 60_000],
    "Followers replace a leader that was silent for one to two times this long. At least 3 heartbeats.",
  ),
  writeTimeout: durationOption(
    "write-timeout",
    5_000,
    [100, 60_000],
    "Maximum wait for the outcome of a write.",
  ),
  readTimeout: durationOption(
    "read-timeout",
    3_000,
    [100, 60_000],
    "Maximum wait for the confirmation of a read.",
  ),
  stopTimeout: durationOption(
    "stop-timeout",
    8_000,
    [500, 300_000],
    "Maximum time for a graceful stop. Then the process exits anyway.",
  ),
  logLevel: defaulted("log-level", "info", {
    env: "RAFTALLY_LOG_LEVEL",
    placeholder: "LEVEL",
    fallbackLabel: "info",
    help: "The lowest level that is logged: debug, info, warn or error.",
    read: choice("debug", "info", "warn", "error"),
  }),
  logFormat: defaulted("log-format", "auto", {
    env: "RAFTALLY_LOG_FORMAT",
    placeholder: "FORMAT",
    fallbackLabel: "auto",
    help: "json, text, or auto: text on a terminal, JSON lines elsewhere.",
    read: choice("auto", "json", "text"),
  }),
};

export type ServeValues = Values<typeof SERVE_OPTIONS>;
