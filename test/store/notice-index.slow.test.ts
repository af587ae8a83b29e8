import Database from "better-sqlite3";
import { expect, it } from "vitest";
import { NOTICE } from "../../src/state-machine/features/books/codec.ts";
import { NOTICE_SET, NOTICES_KEPT, noticeId } from "../../src/state-machine/index.ts";
import { packWithMsgpackr } from "../../src/state-machine/storage/encoding/wire.ts";
import { subjectKeys } from "../../src/store/state/subject-keys.ts";

function createNotices() {
  const database = new Database(":memory:");
  const keys = subjectKeys(database);
  const create = () =>
    database.exec("CREATE TABLE periods (key TEXT, member TEXT, period BLOB, PRIMARY KEY (key, member))");
  const encode = (subject: string) =>
    packWithMsgpackr(
      NOTICE.encode({ time: 1, policy: "p", subject, name: "n", used: 1n, max: 1n, percent: 100 }),
    );
  const put = (serial: number, subject: string) =>
    database
      .prepare("INSERT INTO periods VALUES (?, ?, ?)")
      .run(NOTICE_SET, noticeId(serial), encode(subject));
  const remove = (serial: number) =>
    database.prepare("DELETE FROM periods WHERE member = ?").run(noticeId(serial));
  const find = (subject: string) => keys.notices(subject).map(([id]) => Number(id));
  return { database, create, encode, put, remove, find };
}

it("the scans of one connection find a subject's notices as they are added and removed", () => {
  const { create, put, remove, find } = createNotices();
  expect(find("acme")).toEqual([]);
  create();
  for (const [at, subject] of ["acme", "acme-2", "acme"].entries()) put(at + 1, subject);
  expect([find("acme"), find("acme-2")]).toEqual([[1, 3], [2]]);
  put(4, "acme");
  remove(1);
  expect([find("acme"), find("nobody")]).toEqual([[3, 4], []]);
});

it("a scan finds the oldest and the newest notice once the maximum number is stored", () => {
  const { database, create, encode, put, remove, find } = createNotices();
  create();
  for (const serial of [1, 2]) put(serial, "acme");
  const serials = `WITH RECURSIVE s(n) AS (SELECT 3 UNION ALL SELECT n + 1 FROM s WHERE n < ${NOTICES_KEPT})`;
  database
    .prepare(`${serials} INSERT INTO periods SELECT ?, format('%016d', n), ? FROM s`)
    .run(NOTICE_SET, encode("other"));
  expect(find("acme")).toEqual([1, 2]);
  put(NOTICES_KEPT + 1, "acme");
  remove(1);
  expect(find("acme")).toEqual([2, NOTICES_KEPT + 1]);
});
