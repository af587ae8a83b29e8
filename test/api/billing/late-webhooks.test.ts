import { it } from "vitest";
import { LATE_WEBHOOK_STORIES } from "./late-webhook-stories.ts";

for (const [title, run] of LATE_WEBHOOK_STORIES) it(title, run);
