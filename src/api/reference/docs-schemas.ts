/** The schemas of the API reference as Markdown. Each field is described once, and later schemas link to it. */

import { listFields, schemaDescription, schemaLink, typeText } from "./docs-view.ts";
import type { JsonSchema } from "./openapi-document.ts";

/** A description that is shorter than this is repeated, because a link would save nothing. */
const SHORT_CHARACTERS = 30;

/** Maps each schema that is already written to its descriptions of fields. */
type Described = Map<string, Set<string>>;

/** Returns the section of each schema, by name. A section links only to sections that come before it. */
export function schemaSections(schemas: readonly (readonly [string, JsonSchema])[]): Map<string, string> {
  const described: Described = new Map();
  return new Map(
    schemas.map(([name, schema]) => {
      described.set(name, new Set());
      const fields = fieldLines(schema.items ?? schema, name, described);
      const lead = schema.items === undefined ? "" : "A list of objects:\n\n";
      const body = fields.length > 0 ? lead + fields.join("\n") : `Type: ${typeText(schema)}`;
      return [name, [`### ${name} {#form-${name}}`, schema.description, body].filter(Boolean).join("\n\n")];
    }),
  );
}

function fieldLines(schema: JsonSchema, owner: string, described: Described): readonly string[] {
  const nest = (inner: JsonSchema): string[] =>
    fieldLines(inner, owner, described).map((line) => `  ${line}`);
  const variants = listVariants(schema).filter(hasProperties);
  if (variants.length > 1)
    return variants.flatMap((one, index) => [index === 0 ? "- Either:" : "- Or:", ...nest(one)]);
  const fields = listFields(variants[0] ?? schema).map(({ name, required, schema: field }) => ({
    label: `\`${name}${required ? "" : "?"}\``,
    identity: JSON.stringify([name, Object.entries(field).sort()]),
    field,
  }));
  const lines: string[] = [];
  const done = new Set<string>();
  for (const { label, identity, field } of fields) {
    if (done.has(identity)) continue;
    const words = schemaDescription(field);
    const [source, known] = [...described].find(([, identities]) => identities.has(identity)) ?? [];
    const shared = fields.filter((other) => known?.has(other.identity) && !done.has(other.identity));
    if (source !== undefined && (shared.length > 1 || words.length >= SHORT_CHARACTERS)) {
      const where = source === owner ? "above" : `in ${schemaLink(source)}`;
      lines.push(`- ${shared.map((other) => other.label).join(", ")}: as ${where}`);
      for (const other of shared) done.add(other.identity);
      continue;
    }
    // The fields of a PATCH differ from those of a PUT only in their types.
    const [twin] = [...described].find(([name, texts]) => name !== owner && texts.has(words)) ?? [];
    const text = twin && words.length >= 2 * SHORT_CHARACTERS ? `as in ${schemaLink(twin)}` : words;
    if (words !== "" && text === words) described.get(owner)?.add(identity).add(words);
    done.add(identity);
    const values = typeof field.additionalProperties === "object" ? field.additionalProperties : undefined;
    const inner = field.items ?? values ?? field;
    const isNested = [inner, ...listVariants(inner)]
      .flatMap(listFields)
      .some((one) => schemaDescription(one.schema) !== "");
    const others = listVariants(inner).filter((one) => !hasProperties(one));
    const type = isNested
      ? [...others.map(typeText), inner === field ? "object" : `${values ? "map" : "list"} of objects`].join(
          " or ",
        )
      : typeText(field);
    lines.push(`- ${label} (${type})${text && `: ${text}`}`, ...(isNested ? nest(inner) : []));
  }
  return lines;
}

function listVariants({ oneOf, anyOf }: JsonSchema): readonly JsonSchema[] {
  return oneOf ?? anyOf ?? [];
}

function hasProperties({ properties }: JsonSchema): boolean {
  return properties !== undefined;
}
