/** Checks the dashboard in examples/grafana against Grafana's types and a node's metrics. */

import { spawnSync } from "node:child_process";
import { mkdirSync, mkdtempSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { tmpdir } from "node:os";
import { join } from "node:path";
import { expect, it } from "vitest";
import { requires } from "../../support/capability.ts";
import { namesIn, seriesNames } from "./series.ts";

const ROOT = join(import.meta.dirname, "../../..");
/** Inside the project, because the compiler looks for packages from here. */
const CHECK = join(ROOT, "node_modules/.grafana-check");

interface Panel {
  readonly id: number;
  readonly title: string;
  readonly type: "stat" | "timeseries";
  readonly gridPos: { readonly x: number; readonly y: number; readonly w: number; readonly h: number };
  readonly fieldConfig: { readonly defaults: { readonly custom?: unknown } };
  readonly options: unknown;
  readonly targets: readonly { readonly expr: string }[];
}

const TEXT = readFileSync(join(ROOT, "examples/grafana/raftally.json"), "utf8");
const PANELS = (JSON.parse(TEXT) as { readonly panels: readonly Panel[] }).panels;
const EXPRESSIONS = PANELS.flatMap(({ targets }) => targets.map(({ expr }) => expr));

/** What the compiler says about the dashboard as a value of Grafana's types. */
function complaints(text: string): string {
  const { panels } = JSON.parse(text) as { readonly panels: readonly Panel[] };
  const module = (type: string, file: string): string =>
    `@grafana/schema/dist/esm/raw/composable/${type}/panelcfg/x/${file}PanelCfg_types.gen`;
  const declared = panels.map(({ id, type, options, fieldConfig: { defaults } }) => {
    const [Options, Custom] =
      type === "stat" ? ["StatOptions", "Record<string, never>"] : ["GraphOptions", "GraphFieldConfig"];
    return `export const options${id}: Json<Partial<${Options}>> = ${JSON.stringify(options)};
export const custom${id}: Json<${Custom}> = ${JSON.stringify(defaults.custom ?? {})};`;
  });
  const program = `import type { Dashboard } from "@grafana/schema";
import type { Options as StatOptions } from "${module("stat", "Stat")}";
import type { FieldConfig as GraphFieldConfig, Options as GraphOptions } from "${module("timeseries", "TimeSeries")}";
/** In JSON an enum is its value. */
type Json<T> = T extends string ? \`\${T}\` : T extends object ? { [K in keyof T]: Json<T[K]> } : T;
export const dashboard: Json<Dashboard> = ${text};
${declared.join("\n")}
`;
  rmSync(CHECK, { recursive: true, force: true });
  mkdirSync(CHECK);
  writeFileSync(join(CHECK, "dashboard.ts"), program);
  const options = "--ignoreConfig --noEmit --strict --skipLibCheck --module nodenext --target esnext";
  const { stdout } = spawnSync(
    process.execPath,
    [join(ROOT, "node_modules/typescript/bin/tsc"), ...options.split(" "), join(CHECK, "dashboard.ts")],
    { encoding: "utf8" },
  );
  rmSync(CHECK, { recursive: true });
  return stdout;
}

it("the dashboard type-checks against Grafana's schema", () => {
  expect(complaints(TEXT)).toBe("");
  for (const [right, wrong] of [
    ['"mode": "absolute"', '"mode": "absolutely"'],
    ['"colorMode"', '"colourMode"'],
    ['"drawStyle": "line"', '"drawStyle": "lines"'],
  ] as const) {
    expect(complaints(TEXT.replace(right, wrong)), wrong).toMatch(/error TS\d+/);
  }
});

it("the dashboard queries only metrics that a node exports", async () => {
  const known = await seriesNames();
  for (const expression of EXPRESSIONS) {
    const names = namesIn(expression);
    expect(names.length, expression).toBeGreaterThan(0);
    for (const name of names) expect(known, expression).toContain(name);
  }
});

it("promtool accepts every query of the dashboard", (context) => {
  requires(context, "promtool");
  const rules = EXPRESSIONS.map((expression, index) => ({
    record: `panel:${index}`,
    expr: expression.replaceAll("$__rate_interval", "1m").replaceAll("$job", "raftally"),
  }));
  const folder = mkdtempSync(join(tmpdir(), "raftally-grafana-"));
  writeFileSync(join(folder, "panels.yaml"), JSON.stringify({ groups: [{ name: "panels", rules }] }));
  const { status, stderr } = spawnSync("promtool", ["check", "rules", "panels.yaml"], {
    cwd: folder,
    encoding: "utf8",
  });
  rmSync(folder, { recursive: true });
  expect([status, stderr]).toEqual([0, ""]);
});

it("the dashboard's panels fit the grid, do not overlap and have unique IDs", () => {
  const taken = new Set<string>();
  for (const { title, gridPos } of PANELS) {
    expect(gridPos.x + gridPos.w, title).toBeLessThanOrEqual(24);
    for (let x = gridPos.x; x < gridPos.x + gridPos.w; x++) {
      for (let y = gridPos.y; y < gridPos.y + gridPos.h; y++) {
        expect(taken, title).not.toContain(`${x} ${y}`);
        taken.add(`${x} ${y}`);
      }
    }
  }
  expect(new Set(PANELS.map(({ id }) => id)).size).toBe(PANELS.length);
});
