/** Stands in for a language model. Each word is one token. */

import { setTimeout as sleep } from "node:timers/promises";

export interface Completion {
  readonly model: string;
  readonly prompt: string;
  readonly maxTokens: number;
}

/** Yields at most `maxTokens` tokens. It can throw at any point, and does when `signal` aborts. */
export type Model = (completion: Completion, signal: AbortSignal) => AsyncIterable<string>;

const REPLY = "A count that nobody can explain is a count that nobody pays for.".split(" ");
const TOKEN_MS = 50;

export function countTokens(text: string): number {
  return text.match(/\S+/g)?.length ?? 0;
}

/** Fails after two tokens if the prompt contains "fail". */
export async function* fakeModel(
  { prompt, maxTokens }: Completion,
  signal: AbortSignal,
): AsyncGenerator<string> {
  for (const [position, token] of REPLY.slice(0, maxTokens).entries()) {
    await sleep(TOKEN_MS, undefined, { signal });
    if (position === 2 && prompt.includes("fail")) throw new Error("the model is overloaded");
    yield token;
  }
}
