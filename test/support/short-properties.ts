/**
 * Lowers the default number of runs of a property for `npm run quick`. The seed is fixed, because tests that check what
 * their cases have covered would sometimes fail with so few random cases.
 */

import fc from "fast-check";
import { cases } from "./cases.ts";

fc.configureGlobal({ numRuns: cases(100), seed: 1 });
