import { pathTemplate, type RouteDeclaration } from "../route.ts";

const REQUEST_WIDTH = 35;
/** The IDs of the routes that a new user needs first. */
const FIRST = ["incrementCounter", "readCounter"];

/** @param base - the URL of the node, for the example commands. */
export function helpText(routes: readonly RouteDeclaration[], base: string): string {
  const isFirst = ({ id }: RouteDeclaration): boolean => FIRST.includes(id);
  const listed = [...routes.filter(isFirst), ...routes.filter((route) => !isFirst(route))];
  return `Raftally: counters that do not lose a count.

${listed.flatMap(helpLines).join("\n")}

Try it (-L follows the redirect to the leader):

  curl -L -X POST ${base}/v1/counters/hits/increment
  curl -L --json '{"by":5}' -H 'Idempotency-Key: "order-17"' ${base}/v1/counters/hits/increment
  curl -H 'Accept: text/plain' ${base}/v1/counters/hits
`;
}

function helpLines({ method, path, summary, help = summary }: RouteDeclaration): readonly string[] {
  if (help === false) return [];
  const { request, text } =
    typeof help === "string" ? { request: `${method.padEnd(4)} ${pathTemplate(path)}`, text: help } : help;
  return text
    .split("\n")
    .map((line, index) => `  ${(index === 0 ? request : "").padEnd(REQUEST_WIDTH)} ${line}`);
}
