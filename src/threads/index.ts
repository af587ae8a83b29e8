/** Calls between threads, used by the front end and by the store's workers. */
export { type Calls, errorOf, type Handlers, Link } from "./link.ts";
