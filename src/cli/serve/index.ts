/** The server: configures, starts and stops one node (`raftally serve` and `raftally dev`). */

export { type DevNode, type DevValues, dev, runDevNode, serveDev } from "./dev.ts";
export { buildPageIfOutdated, hasPage } from "./page.ts";
export { readReport } from "./report.ts";
export { REDIS_PORT_OFFSET, serve } from "./serve.ts";
export { reachableOwnAddress } from "./serve-config.ts";
