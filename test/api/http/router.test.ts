import { Hono } from "hono";
import { expect, it } from "vitest";
import { PathRouter } from "../../../src/api/http/router.ts";
import { ROUTES } from "../../../src/api/routes/all.ts";
import { Prng } from "../../../src/base/index.ts";
import { cases } from "../../support/cases.ts";

it("for random methods and mutated paths, the custom router selects the same route as Hono's default router", () => {
  const [ours, theirs] = [new PathRouter<unknown>(), new Hono().router];
  for (const { method, path, id } of ROUTES) {
    ours.add(method, path, id);
    theirs.add(method, path, id as never);
  }
  const prng = new Prng(1);
  const segments = ["", ".", "a", "a/b", "%2F", "*", "\n", ...ROUTES.flatMap(({ path }) => path.split("/"))];
  const change = (part: string): string =>
    prng.pick([part, part, part, part, part, part.replace(".", "x"), `${part}/`, prng.pick(segments)]);
  for (let round = 0; round < cases(10_000); round++) {
    const route = prng.pick(ROUTES);
    const method = prng.pick([route.method, route.method, prng.pick(ROUTES).method, "OPTIONS"]);
    const path = `/${route.path.slice(1).split("/").map(change).join("/")}`;
    expect(ours.match(method, path)[0][0]?.[0], `${method} ${path}`).toBe(
      theirs.match(method, path)[0][0]?.[0],
    );
  }
});
