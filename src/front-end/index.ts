/**
 * The front end serves HTTP and Redis clients in separate threads, so that client load never delays Raft.
 *
 *     const server = await startFrontEnd(service, { api, server: { host, port }, hooks })
 *     await server.close(3_000)
 *
 * Each thread runs `src/api` on a `RemoteService`. The thread batches concurrent writes, so that the main thread handles
 * one message instead of many requests.
 *
 * | file | contents |
 * |---|---|
 * | front-end.ts | the main thread's side: starts the threads and serves their calls |
 * | thread.ts, remote-service.ts, get-batcher.ts | a front-end thread, and its proxy of the node |
 * | probes.ts | `/livez` and `/readyz` on a separate port, which client load cannot block |
 * | calls.ts | the calls between the two sides |
 */
export { type FrontEnd, type FrontEndOptions, startFrontEnd } from "./front-end.ts";
export { listenForProbes } from "./probes.ts";
