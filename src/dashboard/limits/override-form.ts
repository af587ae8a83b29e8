/** Turns the texts of the override form into a request. */

import { type FieldName, fieldNames, mapFields, POLICY_FIELDS } from "../../base/index.ts";
import type { OverridePatch, RaftallyClient, ReasonOptions, SubjectUsage } from "../../client/index.ts";
import { parseAnchor } from "../expiry.ts";
import { parseInteger } from "../format.ts";

const NAMES = fieldNames("override");

/** An empty text is a field that the override lacks. */
type OverrideTexts = Readonly<Record<FieldName<"override">, string>>;

export function fillForm(override: SubjectUsage["override"]): OverrideTexts {
  return mapFields("override", (name) => `${override?.[name] ?? ""}`);
}

/** Says what an override has in the fields that a request changes. Without `texts`, the request removes the whole override. */
export function describeOverwritten(
  override: SubjectUsage["override"],
  { stored, texts }: { readonly stored: OverrideTexts; readonly texts: OverrideTexts | undefined },
): string {
  const current = fillForm(override);
  const names = NAMES.filter((name) => (texts ? texts[name] !== stored[name] : current[name] !== ""));
  const values = names.map(
    (name) => `${(POLICY_FIELDS[name].label ?? name).toLowerCase()} ${current[name] || "not set"}`,
  );
  return values.length > 0
    ? `The override is now: ${values.join(", ")}.`
    : "The subject now has no override.";
}

/**
 * Sends only the edited fields, because the others may have changed since the form was filled from `stored`.
 * @throws {Error} with a message for the user.
 */
export async function saveOverride(
  { policies }: RaftallyClient,
  { policy, subject }: { readonly policy: string; readonly subject: string },
  { stored, texts }: { readonly stored: OverrideTexts; readonly texts: OverrideTexts },
  options: ReasonOptions = {},
): Promise<void> {
  if (NAMES.every((name) => texts[name] === "")) throw new Error("Set at least one field.");
  const patch = mapFields("override", (name, { kind, label = name }) => {
    if (texts[name] === stored[name]) return undefined;
    if (texts[name] === "") return null;
    if (kind === "amount") return parseAmount(label.toLowerCase(), texts[name]);
    if (kind === "anchor") return parseAnchor(texts[name]);
    return kind === "boolean" ? texts[name] === "true" : texts[name];
  });
  await policies.updateOverride(policy, subject, patch as OverridePatch, options);
}

export function parseAmount(name: string, text: string): bigint {
  const amount = parseInteger(text);
  if (amount !== undefined && amount >= 0n) return amount;
  throw new Error(`The ${name} must be a whole number, such as 500.`);
}
