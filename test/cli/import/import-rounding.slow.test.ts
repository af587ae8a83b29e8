import * as fc from "fast-check";
import { beforeEach, describe, expect, it } from "vitest";
import { readNumber, valueIn } from "../../../src/cli/import/numbers/parse.ts";
import { FINE_UNIT, toExact } from "../../../src/cli/import/numbers/rounding.ts";
import { cases, ownSeed } from "../../support/cases.ts";
import { createImporter, type Importer } from "./kit.ts";

const COST = "0.000123456789012345678";
const JANUARY = "llm:acme:2030-01";
const CENTS = "--scale 100 --round";

let importer: Importer;

beforeEach(async () => {
  importer = await createImporter();
});

const costs = (...rows: readonly string[]): string =>
  `customer,date,amount\n${rows.map((row) => `acme,2030-01-${row}`).join("\n")}`;

it("a rounded number is the nearest whole one, a half goes away from zero, and the difference is exact", async () => {
  const digits = fc.oneof(fc.bigInt(-(10n ** 30n), 10n ** 30n), fc.bigInt(-999n, 999n));
  await fc.assert(
    fc.property(
      digits,
      fc.integer({ min: 1, max: 30 }),
      fc.constantFrom(1, 8, 100, 1e12),
      (all, decimals, scale) => {
        const sign = all < 0n ? -1n : 1n;
        const padded = String(sign * all).padStart(decimals + 1, "0");
        const text = `${all < 0n ? "-" : ""}${padded.slice(0, -decimals)}.${padded.slice(-decimals)}`;
        const amount = valueIn(readNumber(text, { scale, round: true }), { mark: "." });
        if (typeof amount !== "object") return expect.fail(`${text} ${amount}`);
        const exact = all * BigInt(scale) * 10n ** BigInt(40 - decimals);
        expect(toExact(amount)).toBe(exact);
        const outward = 2n * sign * (amount.value * FINE_UNIT - exact);
        expect([outward > -FINE_UNIT, outward <= FINE_UNIT]).toEqual([true, true]);
      },
    ),
    { seed: ownSeed(52_007), numRuns: cases(2_000) },
  );
});

describe("an import of counters with --round", () => {
  it.each([
    ["a half that a double stores too low", "key,value\na,1.0050", 101, "0.5"],
    ["a negative half", "key,value\na,-0.125", -13, "-0.5"],
    ["a decimal comma and thousands", "key;value\na;1.234,5678", 123_457, "0.22"],
    ["an exponent", "key,value\na,1.23456E-2", 1, "-0.23456"],
    ["floating-point noise", "key,value\na,6.6000000000000005", 660, "-0.00000000000005"],
    [
      "a line of JSON just below a half",
      '{"key":"a","value":0.12499999999999999999}',
      12,
      "-0.499999999999999999",
    ],
    ["a JSON map just below a half", '{"a":-0.12499999999999999999}', -12, "0.499999999999999999"],
  ])("rounds %s", async (_, content, value, difference) => {
    const { out } = await importer.run(content, `${CENTS} --json`);
    expect(await importer.counters()).toEqual({ a: value });
    expect(JSON.parse(out).rounding).toEqual({ rows: 1, difference });
  });

  it("keeps the digits in JSON strings, and long integers, as they are", async () => {
    const key = `a\\"${COST}`;
    await importer.run(
      `{"key":"${key}","value":0.5}\n{"key":"b","value":10000000000000000}`,
      "--scale 1 --round",
    );
    expect(await importer.counters()).toEqual({ [`a"${COST}`]: 1, b: 1e16 });
  });

  it("prints the total difference in a dry run, after and before scaling", async () => {
    const { error } = await importer.run(
      `key,value\na,${COST}\nb,1.5\nc,0.0000009`,
      "--scale 1000000 --round --dry-run",
    );
    expect(error).toMatch(/ 2 rows.* -0\.356789012345678,.* -0\.000000356789012345678 /);
  });

  it("leaves skipped duplicates and expired rows out of the difference", async () => {
    const content = "key,value,expires\na,0.011,\na,0.012,\nb,0.014,2001-01-01T00:00:00Z";
    const { out } = await importer.run(content, `${CENTS} --duplicates last --json`);
    expect(JSON.parse(out).rounding).toEqual({ rows: 1, difference: "-0.2" });
  });

  it.each([
    ["a subtotal", "a,0.014\nb,0.014\nc,0.014\nFruit Total,0.042\nd,0.5"],
    ["a subtotal above its rows", "d,0.5\nFruit Total,0.042\na,0.014\nb,0.014\nc,0.014"],
    ["a shortened total without a label", "a,0.0141\nb,0.0141\nc,0.0141\nd,2.5\nz,2.54"],
  ])("finds %s, although the rounded rows do not add up to it", async (_, rows) => {
    expect((await importer.run(`key,value\n${rows}`, CENTS)).error).toContain("--totals skip");
    await importer.run(`key,value\n${rows}`, `${CENTS} --totals skip`);
    expect(Object.keys(await importer.counters())).toEqual(["a", "b", "c", "d"]);
  });

  it.each([
    ["a number that could have thousands", "key,value\na,1.234\nb,7", CENTS, "--decimal-mark"],
    ["two decimal marks", "key;value\na;0.1234\nb;0,1234", CENTS, "decimal mark"],
    ["a number that has lost digits", "key,value\na,4.00638E+12", CENTS, "lost digits"],
    [
      "a value that is too large once it is rounded",
      "key,value\na,9223372036854775807.5",
      "--scale 1 --round",
      "64-bit",
    ],
    ["no --scale", "key,value\na,0.5", "--round", "--scale"],
  ])("writes nothing with %s", async (_, content, flags, cause) => {
    expect((await importer.run(content, flags)).error).toContain(cause);
    expect(await importer.counters()).toEqual({});
  });

  it.each([
    ["resumes it if no value needs rounding", "key,value\na,0.25\nb,0.5", 0, { a: 25, b: 50 }],
    ["stops if that run has skipped fractions", "key,value\na,0.25\nb,0.5001", 1, { a: 25 }],
  ])("after an interrupted --add without it %s", async (_, content, exitCode, counters) => {
    let batches = 0;
    importer.cluster.intercept = async (line, send) =>
      line === "POST /v1/batch" && ++batches > 1
        ? Response.json({ code: "NOT_ALLOWED", detail: "revoked" }, { status: 403 })
        : send();
    expect((await importer.run(content, "--add --scale 100 --skip-bad-rows")).exitCode).toBe(1);
    importer.cluster.intercept = undefined;
    expect((await importer.run(content, `--add ${CENTS}`)).exitCode).toBe(exitCode);
    expect(await importer.counters()).toEqual(counters);
  });
});

describe("the refusal of a fraction", () => {
  it.each([
    [COST, "", /--scale 1000000 --round/],
    [COST, "--scale 100", /--scale 100 --round/],
    ["0.0625", "--scale 100", /--scale 10000 .*--round/],
  ])("%s with the options %j names --scale and --round", async (value, flags, advice) => {
    expect((await importer.run(`key,value\na,${value}`, flags)).error).toMatch(advice);
    expect((await importer.usage(costs(`05,${value}`), flags)).error).toMatch(advice);
  });
});

describe("an import of usage with --round", () => {
  const bill = async (content: string, flags: string): Promise<readonly unknown[]> => [
    (await importer.usage(content, flags)).exitCode,
    (await importer.counters())[JANUARY],
  ];

  it("records a cloud bill once, even if it is repeated", async () => {
    const content = costs(`05,${COST}`, `05,${COST}`, "06,0.0000001", "07,2", `05,-${COST}`);
    for (let round = 0; round < 2; round++) {
      const { out } = await importer.usage(content, "--scale 1000000 --round --json");
      expect(JSON.parse(out).rounding).toEqual({ rows: 4, difference: "-0.556789012345678" });
      expect(await importer.counters()).toEqual({ [JANUARY]: 2_000_123 });
    }
  });

  it("adds the differences of several value columns, but none of a duplicate or an unselected row", async () => {
    const rows = [
      "a,acme,2030-01-05,0.011,0.012",
      "a,acme,2030-01-05,0.011,0.012",
      "b,bob,2030-01-05,0.014,0",
    ];
    const content = `id,customer,date,in,out\n${rows.join("\n")}`;
    const { out } = await importer.usage(
      content,
      `${CENTS} --value-column in+out --where customer=acme --json`,
    );
    expect(JSON.parse(out).rounding).toEqual({ rows: 1, difference: "-0.3" });
    expect(await importer.counters()).toEqual({ [JANUARY]: 2 });
  });

  it("adds only the fractions that an import without it has skipped", async () => {
    const content = costs("05,0.25", "05,6.6000000000000005", "05,0.2501");
    expect(await bill(content, "--scale 100 --skip-bad-rows")).toEqual([0, 685]);
    expect(await bill(content, CENTS)).toEqual([0, 710]);
  });

  it.each([
    [CENTS, "--scale 1000 --round", 12],
    [CENTS, "--scale 10000", 12],
    ["--scale 10000", CENTS, 1_234],
  ])("fails instead of counting twice if %s is followed by %s", async (first, second, billed) => {
    await importer.usage(costs("05,0.1234"), first);
    expect(await bill(costs("05,0.1234"), `${second} --id-column none`)).toEqual([1, billed]);
  });

  it("counts the rows of two files whose values only round to the same number", async () => {
    await importer.usage(costs("05,0.1234"), CENTS);
    expect(await bill(costs("05,0.1235"), `${CENTS} --id-column none`)).toEqual([0, 24]);
  });

  it("stops at a total of one type that has grown", async () => {
    const typed = (amount: string): string => `customer,date,type,amount\nacme,2030-01-05,disk,${amount}`;
    await importer.usage(typed("0.1234"), CENTS);
    expect(await bill(typed("0.5678"), CENTS)).toEqual([1, 12]);
  });
});
