import type { ParsedRequest, RouteDeclaration } from "./route.ts";
import { performRouteWrite, type RouteWrite } from "./steps/route-write.ts";

export interface WriteRoute<Param = unknown, Headers = unknown, Body = unknown>
  extends RouteDeclaration<Param, undefined, Headers, Body> {
  /** @throws {ProblemError} if the parts of the request do not go together. */
  toWrite(
    request: Pick<ParsedRequest<Param, undefined, Headers, Body>, "param" | "headers" | "body">,
  ): RouteWrite;
}

/** Declares a route that `/v1/calls` takes too. */
export function writeRoute<Param = undefined, Headers = undefined, Body = undefined>(
  declaration: Omit<WriteRoute<Param, Headers, Body>, "handle">,
): WriteRoute {
  const declared: WriteRoute<Param, Headers, Body> = {
    ...declaration,
    handle: (request, node) => performRouteWrite(request.call, declaration.toWrite(request), node),
  };
  return declared;
}
