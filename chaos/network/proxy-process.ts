/**
 * The process that runs the proxies. The load generator is too busy to forward heartbeats in time. This process ends
 * with its parent.
 */

import { Proxies } from "./proxies.ts";
import type { NumberedRequest, ProxyRequest, ProxyResponse } from "./proxy-protocol.ts";

const respond = (response: ProxyResponse): void => {
  process.send?.(response);
};
const proxies = new Proxies(Number(process.argv[2] ?? 1), (sentence) =>
  respond({ kind: "unreliable", sentence }),
);

async function handle(request: ProxyRequest): Promise<unknown> {
  switch (request.kind) {
    case "serve":
      return await proxies.serve(request.to, request.port, request.target);
    case "started":
      return proxies.started(request.id, request.pid);
    case "setFault":
      return proxies.setFault(request.from, request.to, request.linkFault);
    case "traffic":
      return proxies.traffic(request.from, request.to);
    case "reset":
      return proxies.reset(request.a, request.b);
  }
}

process.on("message", ({ number, request }: NumberedRequest) => {
  void handle(request).then(
    (value) => respond({ kind: "done", number, value }),
    (error: unknown) => respond({ kind: "failed", number, reason: String(error) }),
  );
});
process.once("disconnect", () => process.exit(0));
// Ctrl-C reaches the whole process group. The parent stops this process when it has finished.
process.on("SIGINT", () => undefined);
