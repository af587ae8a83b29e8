import { describe, it } from "vitest";
import { LATE_WEBHOOK_STORIES } from "./late-webhook-stories.ts";

describe("billing after a customer pays for a plan, whose payment webhook may arrive after some usage", () => {
  for (const [title, run] of LATE_WEBHOOK_STORIES) it(title, run);
});
