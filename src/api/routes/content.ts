import { z } from "zod";
import type { Content, Examples, ResponseDescription } from "../route.ts";

type ContentByType = Readonly<Record<string, Content>>;

export const POSITION = { index: 7, term: 2 };
export const ROW = { key: "visits", value: 5, revision: 12 };

export const TEXT = z.string();
export const HTML = z.string().meta({ description: "A page" });
export const EVENTS_TEXT = z.string().meta({ description: "Server-sent events" });

/** Describes the text/plain response, which contains only the counter's value. */
export const BARE_NUMBER: ContentByType = {
  "text/plain": { schema: z.string().meta({ pattern: "^-?[0-9]+\\n$" }), examples: { number: "5\n" } },
};

/** @param schema - a zod schema, or the name of a shared response schema. */
export function jsonContent(schema: z.ZodType | string, examples: Examples): ContentByType {
  return { "application/json": { schema, examples } };
}

export function textContent(example: string): ContentByType {
  return { "text/plain": { schema: TEXT, examples: { text: example } } };
}

export function counterDone(description: string, schema: string, examples: Examples): ResponseDescription {
  const content = { ...jsonContent(schema, examples), ...BARE_NUMBER };
  return { description, headers: ["ETag"], content };
}
