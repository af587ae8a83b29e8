/** What the HTTP port and the Redis port share below their protocols: listening, TLS, the budget of open files, and shedding. */

export { type ClientPort, createPools, DescriptorBudget, type DescriptorPools } from "./descriptors.ts";
export { Listener, type ListenerOptions } from "./listener.ts";
export type { Admission, Overload, Work } from "./overload.ts";
export { type ConnectionUse, PortConnections } from "./port-connections.ts";
export { type Certificate, SecurePort } from "./secure-port.ts";
export { ScriptShedding, Shedding } from "./shedding.ts";
