import { execFileSync } from "node:child_process";
import { join } from "node:path";
import { expect, it, onTestFinished, vi } from "vitest";
import { freePortRange, freePorts } from "../../chaos/index.ts";

it("does not allocate a port that another process has reserved, even if nothing listens on it", async () => {
  const [port = 0] = await freePorts(1);
  // Another process that draws the same port first.
  const draw = (port - 10_000 + 0.5) / 20_000;
  const script = `
    const { random } = Math;
    const draws = [${draw}];
    Math.random = () => draws.shift() ?? random();
    const { freePorts } = await import(${JSON.stringify(join(import.meta.dirname, "../../chaos/index.ts"))});
    console.log(...(await freePorts(1)), draws.length);`;
  const args = ["--input-type=module", "--eval", script];
  const [other, left] = execFileSync(process.execPath, args, { encoding: "utf8" })
    .trim()
    .split(" ")
    .map(Number);
  expect(left).toBe(0);
  expect(other).toBeGreaterThanOrEqual(10_000);
  expect(other).not.toBe(port);
});

it("does not allocate a port that fetch blocks as a bad port", async () => {
  const refusal = (port: number): Promise<unknown> =>
    fetch(`http://127.0.0.1:${port}/`, {
      dispatcher: {
        dispatch: () => {
          throw new Error("allowed");
        },
      } as never,
    }).catch((error: Error) => (error.cause as Error).message);
  expect(await refusal(10_080)).toBe("bad port");
  // The lowest ports come first, in steps of one.
  let step = 0;
  const random = vi.spyOn(Math, "random").mockImplementation(() => (step++ + 0.5) / 20_000);
  onTestFinished(() => random.mockRestore());
  const ports = [await freePortRange(1), ...(await freePorts(100))];
  for (const port of ports) expect(await refusal(port), String(port)).toBe("allowed");
});
