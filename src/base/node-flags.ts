/**
 * Node.js flags that must be on the command line of a server process. bin/raftally.js, the local launcher, the
 * Dockerfile and the examples pass them. src/server/serve.ts sets the other flags at run time.
 *
 * V8's young generation needs room for the objects of a thousand concurrent requests: 64 MiB, as two semi-spaces of 32
 * MiB. With 16 MiB, these objects would be promoted to the old generation while still in use, which costs a third of
 * the throughput.
 */
export const NODE_FLAGS: readonly string[] = ["--max-semi-space-size=32"];
