import { join } from "node:path";
import { expect, it, onTestFinished } from "vitest";
import { OLDEST_PYTHON, requires } from "../../support/capability.ts";
import { checkOutRelease, SIXTH_RELEASE } from "../../support/released.ts";
import { Installation } from "./python.ts";

it("passes the tests of the Python package of 0.6.0 against current nodes", {
  timeout: 600_000,
}, async (context) => {
  requires(context, "history");
  requires(context, "oldest-python");
  const python = new Installation();
  onTestFinished(() => python.remove());
  await python.install(OLDEST_PYTHON, join(checkOutRelease(SIXTH_RELEASE.commit), "clients/python"));
  const code = "from importlib.metadata import version; print(version('raftally'))";
  expect(await python.run(python.tests, ["-c", code])).toBe("0.6.0\n");
  expect(await python.run(python.tests, ["-m", "pytest", "-q", "--tb=short"])).toMatch(/^\d+ passed/m);
});
