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
    "Starts a single node that needs no configuration, and prints its addresses when it is ready. The data " +
      "is in a temporary directory, which is deleted when the node stops.",
    "To reset the node or move its clock from a test, add --control-port, or import raftally/testing.",
    "With --from-backup, the clock stands still, and the node has no API tokens and sends no webhook. It serves only the operator token that it prints, " +
      "unless you add --anonymous-from, and ignores RAFTALLY_ANONYMOUS_FROM. It needs room for two copies of the data in TMPDIR.",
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
  async run({ values, source }, terminal) {
    // The variable may belong to a real node, whose data is protected by access rules that the copy lacks.
    const isInherited = values.fromBackup !== undefined && source("anonymousFrom") === "environment";
    const { dev } = await import("../serve/index.ts");
    return await dev(isInherited ? { ...values, anonymousFrom: undefined } : values, terminal);
  },
});

export const clusterCommand = command({
  name: "cluster",
  summary: "run a local cluster for evaluation or development",
  about: [
    "Starts each node (n1, n2, …) as a separate process, with its own subdirectory and log in the data " +
      "directory. A node that crashes is restarted. Ctrl-C stops all nodes, and the counters are kept for " +
      "the next start.",
    "The number of nodes and their ports are set at the first start and cannot be changed later.",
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
    "Restarts the nodes that raftally cluster is running in the data directory, one at a time. Each node " +
      "must be ready and caught up before the next one is restarted. The leader is restarted last, after it " +
      "transfers leadership. Clients that retry are not affected. The command is refused while a node is " +
      "down.",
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
    "On the first start, when the data directory is empty, the node forms or joins a cluster. --members " +
      "forms a new cluster with the listed nodes. --new-cluster forms a single-node cluster. --join or " +
      "--discover joins a running cluster. If you combine --members with --join or --discover, the listed " +
      "nodes form the cluster and any other node joins it, so all nodes can use the same settings.",
    "On later starts, the node reads its identity and membership from the data directory, and ignores the " +
      "options for forming and joining a cluster. To change the node's addresses, update its entry in " +
      "--members, or specify --advertise and --advertise-peer. The node announces the new addresses to the " +
      "cluster.",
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
