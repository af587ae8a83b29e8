/** Finds out how a request is shed, before the application sees it. */

import { type IncomingMessage, METHODS } from "node:http";
import { ROUTES } from "../routes/all.ts";
import { PathRouter } from "./router.ts";
import type { ShedRule } from "./shed.ts";
import { pathOf } from "./target.ts";

/** Also applies to unknown paths, and to CORS preflights, because a browser hides why a preflight has failed. */
const NEVER: ShedRule = { shed: "never" };

const RULES = new PathRouter<ShedRule>();
for (const { method, path, shed, bulk, forwardAuth } of ROUTES.filter(({ shed }) => shed !== "never"))
  for (const one of forwardAuth ? METHODS : method === "GET" ? ["GET", "HEAD"] : [method])
    RULES.add(one, path, { shed, bulk, forwardAuth });

export function findShedRule({ method = "", url = "" }: IncomingMessage): ShedRule {
  return RULES.match(method, pathOf(url))[0][0]?.[0] ?? NEVER;
}
