import { createHash } from "node:crypto";
import { mkdirSync, readdirSync, readFileSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { gzipSync } from "node:zlib";
import { afterAll, beforeAll, describe, expect, it } from "vitest";
import { crc32c } from "../../src/base/index.ts";
import { BackupError, CorruptionError } from "../../src/store/errors.ts";
import { readBackup, writeBackup } from "../../src/store/index.ts";
import { type OldBackup, oldBackup } from "./backup-source.ts";
import { flip, temporaryDirectory } from "./real-log.ts";

let directory: ReturnType<typeof temporaryDirectory>;
let backup: OldBackup;
let bytes: Buffer;
beforeAll(async () => {
  directory = temporaryDirectory();
  backup = await oldBackup(directory.path, 40);
  bytes = readFileSync(backup.file);
});
afterAll(() => directory.remove());

/** Why a file of these bytes is refused. */
async function refusal(content: Uint8Array): Promise<BackupError> {
  const path = join(directory.path, "changed");
  writeFileSync(path, content);
  const error = await readBackup(path).then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(BackupError);
  expect((error as Error).message).toMatch(/^\S.*\.$/);
  expect((error as Error).message).not.toMatch(/\. [A-Z]/);
  return error as BackupError;
}

/** The same backup with another header, whose checksums are right. */
function withHeader(change: (json: string) => string, format = 1): Buffer {
  const length = bytes.readUInt32LE(12);
  const json = Buffer.from(change(bytes.toString("utf8", 16, length - 4)));
  const header = Buffer.alloc(20 + json.length);
  bytes.copy(header, 0, 0, 16);
  header.writeUInt32LE(format, 8);
  header.writeUInt32LE(header.length, 12);
  json.copy(header, 16);
  header.writeUInt32LE(crc32c(header.subarray(0, -4)), header.length - 4);
  return sealed(Buffer.concat([header, bytes.subarray(length)]));
}

/** With the checksum at the end made right. */
function sealed(content: Buffer): Buffer {
  const whole = Buffer.from(content);
  createHash("sha256")
    .update(whole.subarray(0, -40))
    .digest()
    .copy(whole, whole.length - 32);
  return whole;
}

describe("a backup file", { timeout: 180_000 }, () => {
  it("that is intact passes verification, which returns its manifest, and is as long as its writer announces in advance", async () => {
    const found = await readBackup(backup.file);
    expect(found).toEqual({ ...backup.manifest, createdBy: "1.2.3", counters: 2, revision: 40 });
    expect(found.meta.index).toBe(40);
    const file = join(directory.path, "old-40", "snapshots", "00000000000000000040-1.db");
    const again = writeBackup(backup.manifest, file, "1.2.3");
    expect(again.bytes).toBe(bytes.length);
    const chunks: Uint8Array[] = [];
    for await (const chunk of again) chunks.push(chunk);
    expect(Buffer.concat(chunks).equals(bytes)).toBe(true);
    // Verifying leaves nothing behind.
    expect(readdirSync(directory.path).filter((name) => name.includes("verify"))).toEqual([]);
  });

  it("is rejected as truncated wherever it is cut off", async () => {
    const length = bytes.readUInt32LE(12);
    const cuts = [
      0,
      3,
      8,
      15,
      16,
      40,
      length - 1,
      length,
      length + 1_000,
      bytes.length - 40,
      bytes.length - 1,
    ];
    for (const cut of cuts) {
      expect((await refusal(bytes.subarray(0, cut))).code, `cut at ${cut}`).toBe("truncated");
    }
  });

  it("is rejected if a bit is flipped in its header, body or trailer, or if a byte is appended", async () => {
    const length = bytes.readUInt32LE(12);
    const places = [8, 12, 20, length - 2, length, length + 5_000, bytes.length - 41, bytes.length - 40];
    for (const at of [...places, bytes.length - 1]) {
      const { code } = await refusal(flip(Buffer.from(bytes), at));
      expect(["damaged", "truncated"], `flipped at ${at}`).toContain(code);
    }
    expect((await refusal(flip(Buffer.from(bytes), length + 5_000))).message).toBeMessage(
      "backup checksum wrong",
    );
    expect((await refusal(Buffer.concat([bytes, Buffer.from("x")]))).message).toBeMessage("backup too long");
  });

  it("is rejected if its manifest has a wrong digest, position or member list, despite valid checksums", async () => {
    const { digest, meta } = backup.manifest;
    const wrong = withHeader((json) => json.replace(`"digest":${digest}`, `"digest":${digest + 1}`));
    expect((await refusal(wrong)).message).toBeMessage("backup digest wrong");
    const moved = withHeader((json) => json.replace(`"chain":${meta.chain}`, `"chain":${meta.chain + 1}`));
    expect((await refusal(moved)).message).toBeMessage("backup position wrong");
    const nobody = withHeader((json) =>
      json.replace(/"voters":\[[^\]]*\]/, '"voters":[]').replace(/"members":\[[^\]]*\]/, '"members":[]'),
    );
    expect((await refusal(nobody)).message).toBeMessage("backup without members");
    expect((await refusal(withHeader(() => "{}"))).code).toBe("damaged");
  });

  it("is rejected with the code newerFormat if its format is newer, and with the code foreign if it is no backup at all", async () => {
    const foreign = await refusal(Buffer.from("\u007fELF something else entirely"));
    expect(foreign.code).toBe("foreign");
    expect(foreign.message).toBeMessage("not a backup");
    const newer = await refusal(withHeader((json) => json, 2));
    expect(newer.code).toBe("newerFormat");
    expect(newer.message).toBeMessage("backup format newer");
    // A later state in a backup of this format.
    const length = bytes.readUInt32LE(12);
    const inside = Buffer.from(bytes.subarray(length, bytes.length - 40));
    inside.writeUInt32BE(8, 60);
    const sha256 = createHash("sha256").update(inside).digest("hex");
    const header = withHeader((json) => json.replace(backup.manifest.sha256, sha256));
    const content = sealed(Buffer.concat([header.subarray(0, length), inside, header.subarray(-40)]));
    expect((await refusal(content)).message).toBeMessage("backup state newer", "1.2.3");
  });

  it("is read from a gzip file, and rejected if that file is truncated or damaged", async () => {
    const packed = gzipSync(bytes);
    const path = join(directory.path, "packed.gz");
    writeFileSync(path, packed);
    expect(await readBackup(path)).toEqual(await readBackup(backup.file));
    expect((await refusal(packed.subarray(0, packed.length >> 1))).code).toBe("truncated");
    expect((await refusal(flip(Buffer.from(packed), packed.length >> 1))).code).toBe("damaged");
    for (const inside of [bytes.subarray(0, -1), bytes.subarray(0, bytes.length >> 1)]) {
      expect((await refusal(gzipSync(inside))).message).toBeMessage("backup truncated", /\d+ of \d+/);
    }
    const longer = gzipSync(Buffer.concat([bytes, Buffer.from("x")]));
    expect((await refusal(longer)).message).toBeMessage("backup too long");
    expect((await refusal(gzipSync("something else"))).code).toBe("foreign");
  });

  it.each([
    ["zstd", "28b52ffd"],
    ["xz", "fd377a585a00"],
    ["bzip2", "425a6839"],
    ["zip", "504b0304"],
  ])("packed with %s is rejected, and the error says to unpack it", async (_, start) => {
    const packed = Buffer.concat([Buffer.from(start, "hex"), bytes]);
    expect((await refusal(packed)).message).toBeMessage("backup packed");
  });

  it.each([
    [
      "Windows line ends",
      (own: Buffer) => Buffer.from(own.toString("latin1").replaceAll("\n", "\r\n"), "latin1"),
    ],
    [
      "Unix line ends",
      (own: Buffer) => Buffer.from(own.toString("latin1").replaceAll("\r\n", "\n"), "latin1"),
    ],
    ["UTF-8", (own: Buffer) => Buffer.from(own.toString("utf8"))],
  ])("that a transfer converted to %s is rejected, and the error mentions binary mode", async (_, change) => {
    // So that there is a line end of each kind inside.
    const own = Buffer.from(bytes);
    own.write("\r\n", bytes.readUInt32LE(12) + 5_000);
    expect((await refusal(change(own))).message).toContain("binary mode");
  });

  it("with unknown manifest fields is still readable", async () => {
    const path = join(directory.path, "later");
    writeFileSync(
      path,
      withHeader((json) => json.replace("{", '{"later":{"a":[1]},')),
    );
    expect((await readBackup(path)).digest).toBe(backup.manifest.digest);
  });

  it("that does not exist is reported as unreadable", async () => {
    const error = await readBackup(join(directory.path, "nothing")).catch((caught: unknown) => caught);
    expect(error).toMatchObject({ code: "unreadable" });
    expect(String(error)).toBeMessage("backup unreadable");
  });

  it("that is being written from a damaged snapshot fails before its trailer, so that the partial output is rejected as truncated", async () => {
    const folder = join(directory.path, "damaged");
    mkdirSync(folder);
    const file = join(folder, "snapshot.db");
    const snapshot = readFileSync(join(directory.path, "old-40", "snapshots", "00000000000000000040-1.db"));
    writeFileSync(file, flip(snapshot, 9_000));
    const chunks: Uint8Array[] = [];
    const reading = (async () => {
      for await (const chunk of writeBackup(backup.manifest, file, "1.2.3")) chunks.push(chunk);
    })();
    await expect(reading).rejects.toThrow(CorruptionError);
    expect((await refusal(Buffer.concat(chunks))).code).toBe("truncated");
  });
});
