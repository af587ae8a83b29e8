import Database from "better-sqlite3";
import { expect, it } from "vitest";
import { searchSubjects } from "../../src/state-machine/index.ts";
import { subjectKeys } from "../../src/store/state/subject-keys.ts";

it("a text search for rate-limit subjects examines only one key per subject, and still finds a name that starts with the text at its limit of examined keys", () => {
  const database = new Database(":memory:").exec("CREATE TABLE counters (key TEXT PRIMARY KEY)");
  const insert = database.prepare("INSERT INTO counters VALUES (?)");
  for (let subject = 10; subject < 60; subject++)
    for (let day = 0; day < 100; day++) insert.run(`api:s${subject}:${day}`);
  const ranges = [{ table: "counters", prefix: "api:", start: "" }] as const;
  const search = (text: string, examinedMax: number) =>
    searchSubjects({ kind: "subjects", text, ranges, limit: 20, examinedMax }, subjectKeys(database));
  expect([search("59", 50), search("59", 10), search("s59", 10)]).toMatchObject([
    { subjects: ["s59"], more: false },
    { subjects: [], more: true },
    { subjects: ["s59"], more: true },
  ]);
});
