/** Turns the texts of the override form into a request. */

import { type FieldName, fieldNames, mapFields } from "../../base/index.ts";
import type { OverrideSettings, RaftallyClient, SubjectUsage } from "../../client/index.ts";

const NAMES = fieldNames("override");

/** An empty text is a field that the override lacks. */
type OverrideTexts = Readonly<Record<FieldName<"override">, string>>;

export interface OverrideForm {
  /** The override that the form was filled from. */
  readonly stored: OverrideTexts;
  readonly texts: OverrideTexts;
}

export function fillForm(override: SubjectUsage["override"]): OverrideForm {
  const stored = mapFields("override", (name) => `${override?.[name] ?? ""}`);
  return { stored, texts: stored };
}

/**
 * Saving replaces the whole override. If the override has changed since the form was filled, this therefore saves
 * nothing, and returns a form with the user's edits on top of the new override.
 * @throws {Error} with a message for the user.
 */
export async function saveOverride(
  { policies }: RaftallyClient,
  { policy, subject }: { readonly policy: string; readonly subject: string },
  { stored, texts }: OverrideForm,
): Promise<OverrideForm | undefined> {
  const settings = parseSettings(texts);
  const latest = fillForm((await policies.subject(policy, subject)).override).stored;
  // A field may already have the user's value, because an earlier attempt was applied without a response.
  if (NAMES.some((name) => latest[name] !== stored[name] && latest[name] !== `${settings[name] ?? ""}`))
    return {
      stored: latest,
      texts: mapFields("override", (name) => (texts[name] === stored[name] ? latest : texts)[name]),
    };
  await policies.override(policy, subject, settings);
  return undefined;
}

function parseSettings(texts: OverrideTexts): OverrideSettings {
  if (NAMES.every((name) => texts[name] === "")) throw new Error("Set at least one field.");
  return mapFields("override", (name, { kind, label = name }) => {
    if (texts[name] === "") return undefined;
    if (kind === "amount") return parseAmount(label.toLowerCase(), texts[name]);
    return kind === "boolean" ? texts[name] === "true" : texts[name];
  }) as OverrideSettings;
}

/** Accepts thousands separators, because the page shows numbers with them. */
function parseAmount(name: string, text: string): bigint {
  if (/^(?:\d+|\d{1,3}(?:,\d{3})+)$/.test(text)) return BigInt(text.replaceAll(",", ""));
  throw new Error(`The ${name} must be a whole number, such as 500.`);
}
