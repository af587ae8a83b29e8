import {
  CLUSTER_OPTIONS,
  type Command,
  command,
  DEV_OPTIONS,
  SERVE_OPTIONS,
  SHARED,
  USUAL_EXITS,
} from "../shared/index.ts";

const devCommand = command({
  name: "dev",
  summary: "run one throwaway node for development or CI",
  about: [
    "Starts one node without configuration, and prints its addresses. Its data is deleted when it stops.",
    "To reset the node or move its clock from a test, add --control-port, or import raftally/testing.",
    "With --from-backup, the clock stands still, and the node has no API tokens and sends no webhook. It needs room for two copies of the data in TMPDIR.",
  ],
  positionals: [],
  options: DEV_OPTIONS,
  defaults: { logLevel: "warn" },
  examples: [
    { description: "listen on port 4000 for HTTP and on port 4300 for Redis", line: "raftally dev" },
    { description: "use free ports, and print the addresses as JSON", line: "raftally dev --port 0 --json" },
  ],
  exits: USUAL_EXITS,
  isLongRunning: true,
  run: async ({ values }, terminal) => (await import("../serve/index.ts")).dev(values, terminal),
});

export const clusterCommand = command({
  name: "cluster",
  summary: "run a local cluster for evaluation or development",
  about: [
    "Starts each node as a process, with its own subdirectory and log, and restarts it after a crash. Ctrl-C stops all nodes, " +
      "and keeps their data.",
    "The first start fixes the number of nodes and their ports.",
  ],
  positionals: [],
  unflagged: ["nodes"],
  options: CLUSTER_OPTIONS,
  examples: [
    { description: "run three nodes on ports 4000 to 4002", line: "raftally cluster" },
    {
      description: "enable fault injection with raftally local, as npm start does",
      line: "raftally cluster --chaos",
    },
    {
      description: "run five nodes with other ports and another data directory",
      line: "raftally cluster --nodes 5 --port 7000 --data /var/tmp/five",
    },
  ],
  exits: USUAL_EXITS,
  isLongRunning: true,
  run: async (parsed, terminal) => (await import("../local/index.ts")).cluster(parsed, terminal),
});

const rollingRestartCommand = command({
  name: "rolling-restart",
  summary: "restart the nodes of a local cluster without downtime",
  about: [
    "Restarts the nodes of raftally cluster one at a time, each after the previous one has caught up, and the leader last. It " +
      "is refused while a node is down.",
    "Ctrl-C stops the command after the current node has restarted.",
  ],
  positionals: [],
  options: { data: SHARED.data },
  examples: [
    { description: "restart the nodes after installing a new version", line: "raftally rolling-restart" },
  ],
  exits: USUAL_EXITS,
  run: async (parsed, terminal) => (await import("./launcher-requests.ts")).rollingRestart(parsed, terminal),
});

export const serveCommand = command({
  name: "serve",
  summary: "run one node",
  about: [
    "With an empty data directory, the node forms a cluster with --members or --new-cluster, or joins one with --join or " +
      "--discover. If you combine --members with those two, the listed nodes form the cluster and any other joins it, so all " +
      "nodes can have the same settings.",
    "Later starts ignore these options. To change the node's addresses, update its entry in --members, or specify --advertise " +
      "and --advertise-peer.",
    "SIGTERM stops the node gracefully: it transfers leadership, finishes the requests in " +
      "progress, and exits with 0.",
  ],
  positionals: [],
  options: SERVE_OPTIONS,
  examples: [
    {
      description: "start a single-node cluster for the first time",
      line: "raftally serve --id n1 --cluster-id shop --new-cluster",
    },
    {
      description: "start the first of three nodes (set the same RAFTALLY_SECRET on each)",
      line:
        "export RAFTALLY_MEMBERS=n1=10.0.0.1:4100@http://10.0.0.1:4000,n2=10.0.0.2:4100@http://10.0.0.2:4000," +
        "n3=10.0.0.3:4100@http://10.0.0.3:4000\n" +
        "raftally serve --id n1 --cluster-id shop --data /var/lib/raftally \\\n" +
        "  --listen 10.0.0.1:4000 --listen-peer 10.0.0.1:4100",
    },
    {
      description: "add a fourth node, which becomes a voter when it has caught up",
      line:
        "raftally serve --id n4 --join 10.0.0.1:4100,10.0.0.2:4100 --join-as voter --data /var/lib/raftally \\\n" +
        "  --listen 10.0.0.4:4000 --listen-peer 10.0.0.4:4100",
    },
  ],
  exits: USUAL_EXITS,
  isLongRunning: true,
  run: async (parsed, terminal, adapt) => {
    const { serve, serveDev } = await import("../serve/index.ts");
    return await (parsed.values.dev ? serveDev(parsed.values, terminal) : serve(parsed, terminal, adapt));
  },
});

export const NODE_COMMANDS: readonly Command[] = [
  devCommand,
  clusterCommand,
  rollingRestartCommand,
  serveCommand,
];
