/** The files of docs/ that every node serves. Each is served at /docs/NAME. */

export const GUIDES = [
  {
    name: "operations",
    file: "operations.md",
    title: "Runbooks",
    id: "readRunbooks",
    summary: "Runbooks for operators",
    help: "runbooks: what to do when something is wrong, or has to change",
  },
  {
    name: "machines",
    file: "operations/install.md",
    title: "Real machines",
    id: "readMachines",
    summary: "Running nodes on real machines",
    help: false,
  },
  {
    name: "security",
    file: "reference/security.md",
    title: "Security",
    id: "readSecurity",
    summary: "What is protected from whom, and tokens",
    help: false,
  },
  {
    name: "metrics",
    file: "reference/metrics.md",
    title: "Metrics",
    id: "readMetricsGuide",
    summary: "Every metric and what it means",
    help: false,
  },
] as const;
