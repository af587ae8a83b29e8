/**
 * HTTP in a thread of its own, so that no number of clients keeps Raft waiting.
 *
 *     const server = await openDoor(service, { api, server: { host, port }, hooks })
 *     await server.close(3_000)
 *
 * The door runs `src/api` over a `RemoteService`. It gathers the writes of a moment into a bundle, so that the main
 * thread handles one message in place of many requests.
 *
 * | file | contents |
 * |---|---|
 * | front-end.ts | the main thread's side: starts the thread, and answers it |
 * | thread.ts, remote-service.ts, get-batcher.ts | the thread, and the node as it sees it |
 * | probes.ts | `/livez` and `/readyz` at an address that no client fills |
 * | calls.ts | the calls between the two sides |
 */
export { type FrontEnd, type FrontEndHooks, type FrontEndOptions, startFrontEnd } from "./front-end.ts";
export { listenForProbes, type ProbeServer } from "./probes.ts";
