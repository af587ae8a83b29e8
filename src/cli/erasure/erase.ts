/** `raftally erase`: shows the data of each subject, asks for confirmation, and erases the subjects. */

import { countOf } from "../../base/index.ts";
import { type Erasure, OutcomeUnknown, type Subjects } from "../../client/index.ts";
import { confirmDeletion } from "../confirm.ts";
import type { ERASE_OPTIONS } from "../lazy-options.ts";
import {
  createScanClient,
  EXIT,
  explainingErrors,
  type ParsedBy,
  printable,
  type Terminal,
} from "../shared/index.ts";
import { explainInterruption, findStopCode } from "./interruption.ts";
import { Pace } from "./pace.ts";

/** A node stops counting a subject's counters, grants and budgets at this number. */
const COUNTED_MAX = 200;

const USED_MEANWHILE =
  "The subject was used during the erasure. Stop its calls and repeat the command, or add --force.";

type Values = ParsedBy<typeof ERASE_OPTIONS>["values"];

export function eraseSubjects(parsed: ParsedBy<typeof ERASE_OPTIONS>, terminal: Terminal): Promise<number> {
  const { force, invoicedTo, dryRun, yes, json } = parsed.values;
  const names = new Set(parsed.positionals);
  return explainingErrors(parsed, terminal, `erase ${countOf(names.size, "subject")}`, async () => {
    const { subjects } = createScanClient(parsed);
    const pace = new Pace();
    const erasable = new Map<string, Erasure>();
    await previewAll(subjects, [...names], { pace, invoicedTo }, (subject, found) => {
      const isActive = !force && found.discarded.length > 0;
      if (!isActive) erasable.set(subject, found);
      if (json && (dryRun || isActive))
        terminal.out(JSON.stringify({ subject, status: isActive ? "active" : "erasable", ...found }));
      const lines = json && (dryRun || yes) ? [] : describe(subject, found, isActive);
      for (const line of lines) terminal[dryRun ? "out" : "error"](printable(line));
    });
    if (!dryRun && !yes && erasable.size > 0) {
      const what = `all data of ${countOf(erasable.size, "subject")}`;
      if (!(await confirmDeletion(terminal, what, "Nothing was erased."))) return EXIT.refused;
    }
    const { erased, hasPartial } = dryRun
      ? { erased: erasable.size, hasPartial: false }
      : await eraseAll(subjects, erasable, { ...parsed.values, pace }, terminal);
    const total = `${erased.toLocaleString("en")} of ${countOf(names.size, "subject")}`;
    if (!json) terminal.error(dryRun ? `(dry run: ${total} would be erased)` : `(${total} erased)`);
    if (hasPartial) return EXIT.unknown;
    return erased === names.size ? EXIT.done : EXIT.failed;
  });
}

/** Calls `onPreview` in the order of `names`. */
async function previewAll(
  subjects: Subjects,
  names: readonly string[],
  { pace, invoicedTo }: Pick<Values, "invoicedTo"> & { readonly pace: Pace },
  onPreview: (subject: string, found: Erasure) => void,
): Promise<void> {
  const previews: [subject: string, found: Erasure][] = [];
  let shown = 0;
  await pace.forEach(names.entries(), async ([at, subject]) => {
    // Only a forced dry run lists the losses one by one.
    previews[at] = [subject, await subjects.erase(subject, { dryRun: true, force: true, invoicedTo })];
    for (let next = previews[shown]; next !== undefined; next = previews[++shown]) onPreview(...next);
  });
}

/** Returns the number of erased subjects, and whether another one may have lost a part of its data. */
async function eraseAll(
  subjects: Subjects,
  erasable: ReadonlyMap<string, Erasure>,
  { force, invoicedTo, reason, json, pace }: Values & { readonly pace: Pace },
  terminal: Terminal,
): Promise<{ readonly erased: number; readonly hasPartial: boolean }> {
  const missing = new Set<string>();
  const interrupted = new Set<string>();
  const partial = new Set<string>();
  let erased = 0;
  const eraseOne = async ([subject, preview]: readonly [string, Erasure]): Promise<void> => {
    const name = printable(`"${subject}"`);
    const onProgress = json ? undefined : (): void => terminal.error(`still erasing ${name}`);
    try {
      const result = await subjects.erase(subject, { force, invoicedTo, reason, onProgress });
      // An interrupted attempt, or a request whose response was lost, may have removed data, which the preview has counted.
      const isWhole = result.changed && !result.incomplete && !interrupted.has(name);
      const found = isWhole ? result : { ...preview, missing: result.missing };
      interrupted.delete(name);
      partial.delete(name);
      for (const id of found.missing) missing.add(id);
      erased++;
      terminal.out(json ? JSON.stringify({ subject, status: "erased", ...found }) : `erased ${name}`);
    } catch (error) {
      if (error instanceof OutcomeUnknown) partial.add(name);
      if (!(error instanceof Error) || findStopCode(error) !== "SUBJECT_ACTIVE") {
        interrupted.add(name);
        throw error;
      }
      interrupted.delete(name);
      const isPartial = partial.has(name);
      const detail = isPartial ? USED_MEANWHILE : withFlags(error.message);
      const status = isPartial ? "partial" : "active";
      if (json) terminal.out(JSON.stringify({ subject, status, ...preview, detail }));
      else
        terminal.error(
          `${name} ${isPartial ? "may be partly erased" : "is still stored"}. ${printable(detail)}`,
        );
    }
  };
  try {
    await pace.forEach(erasable, eraseOne);
  } catch (error) {
    const [first] = interrupted;
    const others = interrupted.size > 1 ? ` and ${countOf(interrupted.size - 1, "other subject")}` : "";
    const what = `The command stopped at ${first}${others}, whose data may be partly erased.`;
    throw explainInterruption(what, error, partial.size > 0);
  } finally {
    if (!json && missing.size > 0)
      terminal.error(
        `Warning: ${printable([...missing].join(", "))} did not respond. Such a member keeps the subjects' recent ` +
          "refusals in memory until it restarts, or until you repeat the command.",
      );
  }
  return { erased, hasPartial: partial.size > 0 };
}

/** The lines are not escaped for a terminal. */
function describe(subject: string, found: Erasure, isActive: boolean): string[] {
  const count = (number: number, noun: string): string[] =>
    number === 0 ? [] : [`${number < COUNTED_MAX ? "" : "at least "}${countOf(number, noun)}`];
  const parts = found.policies.map(({ policy, network, counters, grants, budgets = 0 }) => {
    const items =
      [...count(counters, "counter"), ...count(grants, "grant"), ...count(budgets, "budget")].join(" and ") ||
      "data";
    return `${items} in ${policy}${network === undefined ? "" : ` for the whole network ${network}`}`;
  });
  if (found.plans) parts.push("its plan history");
  if (found.notices > 0) parts.push(countOf(found.notices, "notice"));
  const data = `"${subject}": ${parts.join(", ") || (found.changed ? "data" : "nothing is stored")}`;
  if (!isActive) return [data, ...found.discarded.map(({ detail }) => `  --force discards this: ${detail}`)];
  return [
    data,
    ...found.discarded.map(({ detail, remedy }) => `  ${detail} ${withFlags(remedy)}`),
    "  The subject stays. To discard all this instead, add --force.",
  ];
}

/** The node's advice names the parameters of the HTTP API. */
function withFlags(advice: string): string {
  return advice.replaceAll("as invoicedTo.", "as --invoiced-to.").replace(/add force\.$/, "add --force.");
}
