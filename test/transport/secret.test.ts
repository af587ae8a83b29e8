import { afterEach, describe, expect, it } from "vitest";
import { ask, MEMBER, memberThat } from "./joining.ts";
import { isUp, type TestNode, until, World } from "./nodes.ts";

const OLD = "the secret of today";
const NEW = "the secret of tomorrow";

/** Nodes look at their links many times in this time, ms. */
const ENDED_MS = 10_000;

let world: World;
afterEach(() => world.close());

/** Three linked nodes, and the secrets of each, which the test changes. */
async function cluster(): Promise<{ nodes: TestNode[]; secrets: string[][] }> {
  world = await World.of("n1", "n2", "n3");
  const secrets = [[OLD], [OLD], [OLD]];
  const nodes: TestNode[] = [];
  for (const [at, id] of ["n1", "n2", "n3"].entries()) {
    nodes.push(await world.open(id, { secret: () => secrets[at] ?? [] }));
  }
  await until(() => areLinked(nodes));
  return { nodes, secrets };
}

function areLinked(nodes: readonly TestNode[]): boolean {
  return nodes.every((one) => nodes.every((other) => one === other || isUp(one, other.id)));
}

function strangersAt(nodes: readonly TestNode[]): number {
  return nodes.flatMap(({ heard }) => heard.notices).filter(({ event }) => event === "strangerRefused")
    .length;
}

describe("rotating the cluster secret", () => {
  it("node by node in three rounds (add the new secret, prefer it, drop the old) never gets a reconnecting node refused", async () => {
    const { nodes, secrets } = await cluster();
    const steps = [[OLD, NEW], [NEW, OLD], [NEW]];
    for (const step of steps) {
      for (const at of secrets.keys()) {
        secrets[at] = step;
        // All dial again, with what they know now: each of two links goes down and up.
        const before = nodes.map(({ heard }) => heard.links.length);
        for (const relay of world.relays.values()) relay.cut();
        await until(() => nodes.every(({ heard }, one) => heard.links.length >= (before[one] ?? 0) + 4));
        await until(() => areLinked(nodes));
      }
    }
    expect(strangersAt(nodes)).toBe(0);
  });

  it.each([
    ["the first has only the new secret, and the second still prefers the old secret", [NEW], [OLD, NEW]],
    ["the first has only the old secret, and the second already prefers the new secret", [OLD], [NEW, OLD]],
  ])("keeps two nodes linked: %s", async (_title, first, second) => {
    world = await World.of("n1", "n2");
    const a = await world.open("n1", { secret: () => first });
    const b = await world.open("n2", { secret: () => second });
    // The secret that a node prefers may be refused, and the next one is tried at once.
    await until(() => areLinked([a, b]) || strangersAt([a, b]) > 5);
    expect(areLinked([a, b])).toBe(true);
  });

  it("closes the links that use the old secret once a node drops it", async () => {
    const { nodes, secrets } = await cluster();
    const [a, b, c] = nodes;
    if (a === undefined || b === undefined || c === undefined) throw new Error("three nodes are there");
    secrets[0] = [NEW];
    secrets[1] = [NEW, OLD];
    const isEnded = (): boolean => isUp(a, "n2") && isUp(b, "n1") && !isUp(a, "n3") && !isUp(c, "n1");
    await until(isEnded, ENDED_MS);
    expect([isUp(b, "n3"), isUp(c, "n2")]).toEqual([true, true]);
  });

  it("lets a node join with either of the two accepted secrets, but with no other", async () => {
    world = await World.of("n1");
    const { address } = await memberThat(world, MEMBER, "n1", { secret: () => [OLD, NEW] });
    expect(await ask([address], { secret: NEW })).toEqual(MEMBER);
    expect(await ask([address], { secret: () => ["a third one", OLD] })).toEqual(MEMBER);
    expect(await ask([address], { secret: "a third one" })).toMatchObject({ kind: "unreachable" });
  });
});
