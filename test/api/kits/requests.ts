/** Requests as the OpenAPI document shows them. */

import type { RouteOperation } from "../../../src/api/reference/operation.ts";
import { type Bench, OPERATOR } from "./kit.ts";

export interface Sent {
  readonly path: string;
  readonly method: string;
  readonly headers: Record<string, string>;
  readonly body: string | Uint8Array<ArrayBuffer> | undefined;
}

function exampleOf(operation: RouteOperation, place: "path" | "query", name: string): string {
  const parameter = operation.parameters.find((one) => one.in === place && one.name === name);
  return encodeURIComponent(String(parameter?.example));
}

/** Whether the route needs an operator's token even while access is open. */
export function needsOperator({ tag, id, method, path }: RouteOperation): boolean {
  return (
    tag === "Access" ||
    path.startsWith("/v1/webhooks") ||
    (path.startsWith("/v1/cluster/") && method !== "GET") ||
    path === "/v1/backup" ||
    path === "/v1/backup/log" ||
    (path.startsWith("/v1/backup/") && method !== "GET") ||
    ["enableDatabases", "resetClock", "resume"].includes(id)
  );
}

/** A request as the document has it. */
export function requestOf(operation: RouteOperation, example?: unknown): Sent {
  const path = operation.path.replaceAll(/:([a-z]+)/g, (_, name: string) =>
    name === "policy" && ["readWriteOff", "rebillSubject"].includes(operation.id)
      ? "tokens"
      : exampleOf(operation, "path", name),
  );
  // A query needs `expression` or `key`, so the document marks neither as required.
  const needed = operation.parameters.filter(
    (parameter) => parameter.in === "query" && (parameter.required || parameter.name === "expression"),
  );
  const query = needed.map(({ name }) => `${name}=${exampleOf(operation, "query", name)}`);
  if (operation.id === "readWriteOff") query.push("max=5");
  const [first] = Object.values(operation.body?.examples ?? {});
  const body = operation.body === undefined ? undefined : JSON.stringify(example ?? first);
  const type = body === undefined ? {} : { "Content-Type": "application/json" };
  const headers = needsOperator(operation) ? { ...type, Authorization: `Bearer ${OPERATOR}` } : type;
  return {
    path: query.length === 0 ? path : `${path}?${query.join("&")}`,
    method: operation.method,
    headers: operation.forwardAuth ? { "Raftally-Token": "none" } : headers,
    body,
  };
}

export async function send(bench: Bench, { path, method, headers, body }: Sent): Promise<Response> {
  const response = await bench.api.request(path, {
    method,
    headers,
    ...(body === undefined ? {} : { body }),
  });
  // Streams have no end of their own.
  if (response.headers.get("content-type")?.startsWith("text/event-stream") === true)
    await response.body?.cancel();
  return response;
}
