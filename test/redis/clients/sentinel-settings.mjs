// Connects through Sentinel with the settings of docs/reference/redis.md.

/** @param resends - leaves out the setting that turns resending off. */
export async function connectSentinel(library, ports, resends = false) {
  const nodes = ports.map((port) => ({ host: "127.0.0.1", port: Number(port) }));
  if (library === "ioredis") {
    const { Redis } = await import("ioredis");
    return new Redis({
      sentinels: nodes,
      name: "raftally",
      failoverDetector: true,
      sentinelCommandTimeout: 2_000,
      socketTimeout: 10_000,
      ...(!resends && { autoResendUnfulfilledCommands: false }),
    }).on("error", () => undefined);
  }
  const { createSentinel } = await import("redis");
  return createSentinel({
    name: "raftally",
    sentinelRootNodes: nodes,
    sentinelClientOptions: { socket: { socketTimeout: 2_000 }, pingInterval: 1_000 },
    nodeClientOptions: { socket: { socketTimeout: 5_000 }, pingInterval: 1_000 },
    ...(!resends && { maxCommandRediscovers: 0 }),
  })
    .on("error", () => undefined)
    .connect();
}
