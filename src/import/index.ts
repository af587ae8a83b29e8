/** The importer: loads counters from a file or from Redis. It validates a whole file before it writes anything. */

export { importCounters } from "./import.ts";
