import { describe, it } from "vitest";
import { LATE_WEBHOOK_STORIES } from "./late-webhook-stories.ts";

describe("when a customer pays for a plan and uses it, possibly before the payment webhook arrives, billing", () => {
  for (const [title, run] of LATE_WEBHOOK_STORIES) it(title, run);
});
