/** Stands in for a model's provider. Only the provider knows how many tokens a call has used. */

import { setTimeout as sleep } from "node:timers/promises";

export interface Completion {
  readonly model: string;
  readonly prompt: string;
  /** Includes the reasoning tokens. */
  readonly maxTokens: number;
}

/** The `usage` of OpenAI's chat completions. Each count includes its details. */
export interface Usage {
  readonly prompt_tokens: number;
  readonly prompt_tokens_details?: { readonly cached_tokens?: number };
  readonly completion_tokens: number;
  readonly completion_tokens_details?: { readonly reasoning_tokens?: number };
}

export interface Chunk {
  readonly text?: string;
  /** The total of the call so far. Some providers send it only in the last chunk. */
  readonly usage?: Usage;
}

/** It can throw at any point, and does when `signal` aborts. */
export type Model = (completion: Completion, signal: AbortSignal) => AsyncIterable<Chunk>;

const REPLY = "A count that nobody can explain is a count that nobody pays for.".split(" ");
const TOKEN_MS = 50;

let cachedPrompt: string | undefined;

/**
 * Takes each word for a token, and caches the latest prompt. It reasons for half of `maxTokens` if the prompt contains "think", and
 * fails after two words if the prompt contains "fail".
 */
export async function* fakeModel(
  { prompt, maxTokens }: Completion,
  signal: AbortSignal,
): AsyncGenerator<Chunk> {
  const input = prompt.match(/\S+/g)?.length ?? 0;
  const cached = prompt === cachedPrompt ? input : 0;
  const reasoning = prompt.includes("think") ? Math.floor(maxTokens / 2) : 0;
  cachedPrompt = prompt;
  for (const [position, text] of REPLY.slice(0, maxTokens - reasoning).entries()) {
    await sleep(TOKEN_MS, undefined, { signal });
    if (position === 2 && prompt.includes("fail")) throw new Error("the model is overloaded");
    const usage = {
      prompt_tokens: input,
      prompt_tokens_details: { cached_tokens: cached },
      completion_tokens: reasoning + position + 1,
      completion_tokens_details: { reasoning_tokens: reasoning },
    };
    yield { text, usage };
  }
}
