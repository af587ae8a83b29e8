/** The tests of differential.test.ts, with more seeds. */

import { differentialTests } from "./differential/suite.ts";

differentialTests(100, 160);
