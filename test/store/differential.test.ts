/**
 * Old and new nodes share a cluster during an upgrade, so results, digests and rows must equal those of the release,
 * whatever is cached, being flushed or replayed.
 */

import { differentialTests } from "./differential/suite.ts";

differentialTests(0, 14);
