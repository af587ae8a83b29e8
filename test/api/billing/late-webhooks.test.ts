import { describe, it } from "vitest";
import { LATE_WEBHOOK_STORIES } from "./late-webhook-stories.ts";

describe("billing, when usage can precede the webhook that reports a subscription payment,", () => {
  for (const [title, run] of LATE_WEBHOOK_STORIES) it(title, run);
});
