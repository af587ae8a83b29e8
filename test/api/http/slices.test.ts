import { expect, it } from "vitest";
import { Slices } from "../../../src/api/http/slices.ts";

/** Handlers that take 2 ms each, and note which turn of the event loop they run in. */
function busy(count: number): {
  readonly ran: (readonly [at: number | string, turn: number])[];
  readonly slices: Slices;
  readonly nextTurn: () => Promise<number>;
} {
  let nowMs = 0;
  let turn = 0;
  const ran: [number | string, number][] = [];
  const slices = new Slices(() => nowMs);
  for (let at = 0; at < count; at++) {
    slices.run(() => {
      ran.push([at, turn]);
      nowMs += 2;
    });
  }
  return { ran, slices, nextTurn: () => new Promise((resolve) => setImmediate(() => resolve(++turn))) };
}

it("of ten request handlers, those that fit into one time slice run at once, and the rest run in order in later event loop turns", async () => {
  const { ran, nextTurn } = busy(10);
  expect(ran.map(([at]) => at)).toEqual([0, 1, 2]);
  for (let turn = 0; turn < 4; turn++) await nextTurn();
  expect(ran.map(([at]) => at)).toEqual([0, 1, 2, 3, 4, 5, 6, 7, 8, 9]);
  const later = ran.slice(3);
  const counts = later.map(([, turn]) => later.filter(([, other]) => other === turn).length);
  expect(Math.max(...counts)).toBe(3);
});

it("a request handler that arrives after the time slice is used up runs after the waiting ones, and at once if none are waiting", async () => {
  const { ran, slices, nextTurn } = busy(4);
  slices.run(() => ran.push(["late", 0]));
  expect(ran.map(([at]) => at)).toEqual([0, 1, 2]);
  await nextTurn();
  await nextTurn();
  expect(ran.map(([at]) => at)).toEqual([0, 1, 2, 3, "late"]);
  slices.run(() => ran.push(["at once", 0]));
  expect(ran.at(-1)?.[0]).toBe("at once");
});
