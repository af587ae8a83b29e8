/** Checks the alerts in examples/prometheus with promtool, and against a node's metrics. */

import { spawnSync } from "node:child_process";
import { readFileSync } from "node:fs";
import { join } from "node:path";
import { describe, expect, it } from "vitest";
import { parse } from "yaml";
import { requires } from "../../support/capability.ts";
import { namesIn, realFamilies, realOutput, seriesNames } from "./series.ts";

const ROOT = join(import.meta.dirname, "../../..");
const FOLDER = join(ROOT, "examples/prometheus");

interface Rule {
  readonly alert: string;
  readonly expr: string;
  readonly labels: { readonly severity: string };
  readonly annotations: { readonly summary: string };
}

interface RuleTest {
  readonly alertname: string;
  readonly exp_alerts: readonly unknown[];
}

function fileIn(folder: string, name: string): string {
  return readFileSync(join(folder, name), "utf8");
}

const RULES = (
  parse(fileIn(FOLDER, "raftally.rules.yaml")) as { groups: readonly { rules: readonly Rule[] }[] }
).groups.flatMap(({ rules }) => rules);
const TESTS = (
  parse(fileIn(FOLDER, "raftally.rules.test.yaml")) as {
    tests: readonly { alert_rule_test: readonly RuleTest[] }[];
  }
).tests.flatMap(({ alert_rule_test: tests }) => tests);
const ALERTS = fileIn(join(ROOT, "docs/operations"), "alerts.md");
const METRICS = fileIn(join(ROOT, "docs/reference"), "metrics.md");

function promtool(...args: readonly string[]): string {
  const { status, stdout, stderr } = spawnSync("promtool", args, { cwd: FOLDER, encoding: "utf8" });
  return status === 0 ? "" : `${stdout}${stderr}`;
}

describe("the Prometheus alert rules", () => {
  it("pass promtool's check, as does the example configuration", (context) => {
    requires(context, "promtool");
    expect(promtool("check", "rules", "raftally.rules.yaml")).toBe("");
    expect(promtool("check", "config", "prometheus.yaml")).toBe("");
  });

  it("fire only on their condition and after their delay in promtool's unit tests", (context) => {
    requires(context, "promtool");
    expect(promtool("test", "rules", "raftally.rules.test.yaml")).toBe("");
  });

  it.each(RULES.map(({ alert }) => alert))(
    "have three promtool cases for %s: silent when healthy, silent before its delay, and then firing",
    (name) => {
      const tests = TESTS.filter(({ alertname }) => alertname === name);
      // This alert has a second summary, for a copy without a backup.
      const firing = name === "RaftallyBackupLogBehind" ? [true, true] : [true];
      expect(tests.map(({ exp_alerts: raised }) => raised.length > 0)).toEqual([false, false, ...firing]);
    },
  );

  it("use only metrics that a node exports", async () => {
    const known = await seriesNames();
    for (const { alert, expr } of RULES) {
      const names = namesIn(expr);
      expect(names.length, alert).toBeGreaterThan(0);
      for (const name of names) expect(known, alert).toContain(name);
    }
  });

  it("are each documented with their severity, meaning and remedy", () => {
    const explained = [
      ...ALERTS.matchAll(
        /^##+ (Raftally\w+)\n\n[^\n]*?\b(critical|warning|info)\b(?:(?!^#)[\s\S])+?\n\n\*\*[^*\n]+\*\* /gm,
      ),
    ];
    expect(explained.map(([, name, severity]) => [name, severity])).toEqual(
      RULES.map(({ alert, labels }) => [alert, labels.severity]),
    );
  });
});

describe("the manual's metrics reference", () => {
  it("lists exactly the metrics that a node exports, with their types, labels and help texts", async () => {
    const families = [...(await realFamilies()).values()].filter(({ name }) => name.startsWith("raftally_"));
    const listed = [...METRICS.matchAll(/^\| `(raftally_\w+)(\{.*?\})?` \| (\w+) \| (.*) \|$/gm)];
    expect(listed.map(([, name, , type]) => `${name} ${type}`).sort()).toEqual(
      families.map(({ name, type }) => `${name} ${type}`).sort(),
    );
    for (const [, name, labels = "", , help = ""] of listed) {
      const family = families.find((candidate) => candidate.name === name);
      expect(help.startsWith(family?.help ?? "?"), name).toBe(true);
      const names = new Set((family?.samples ?? []).flatMap((sample) => Object.keys(sample.labels)));
      names.delete("le");
      const described = new Set(labels.match(/\w+/g));
      if (family?.samples.length) expect(described, name).toEqual(names);
    }
  });

  it("maps etcd's metric names only to metrics that a node exports", async () => {
    const names = new Set([...(await realFamilies()).keys()]);
    const targets = [...METRICS.matchAll(/\| `etcd_\w+`.*? \| .*?`(raftally_\w+)/g)].map(
      ([, name = ""]) => name,
    );
    expect(targets.length).toBe(METRICS.match(/^\| `etcd_/gm)?.length);
    for (const name of targets) expect(names).toContain(name);
  });

  it("has names that pass promtool's lint, except for raftally_counter", async (context) => {
    requires(context, "promtool");
    const text = await realOutput();
    const own = text
      .split("\n")
      .filter((line) => /^(?:# (?:HELP|TYPE) )?raftally_/.test(line))
      .join("\n");
    const { status, stdout, stderr } = spawnSync("promtool", ["check", "metrics"], {
      input: `${own}\n`,
      encoding: "utf8",
    });
    // The one name that users are promised as it is.
    const complaint = "raftally_counter metric name should not include type 'counter'";
    expect(`${stdout}${stderr}`.trim()).toBe(complaint);
    expect(status).toBe(3);
  });
});
