import { existsSync, mkdirSync, readdirSync, readFileSync, rmSync, writeFileSync } from "node:fs";
import { join } from "node:path";
import { afterEach, beforeEach, describe, expect, it } from "vitest";
import { NEWEST_FORMATS, Prng } from "../../src/base/index.ts";
import { nodeId } from "../../src/raft/index.ts";
import {
  holdsNothing,
  IdentityFile,
  initIdentity,
  initialBase,
  loadIdentity,
} from "../../src/store/directory/identity.ts";
import { realDisk } from "../../src/store/disk.ts";
import { IdentityError, StorageFailure } from "../../src/store/errors.ts";
import { readLog } from "../../src/store/log/wal-read.ts";
import { MemoryDisk } from "./memory-disk.ts";
import { temporaryDirectory } from "./real-log.ts";

const MEMBERS = ["n2", "n1", "n3"].map((id, at) => ({
  id: nodeId(id),
  peer: `127.0.0.1:${4100 + at}`,
  api: `http://127.0.0.1:${4000 + at}`,
}));
const OTHER = "0123456789abcdef0123456789abcdef";
const THIRD = "f".repeat(32);

async function meetAll(file: IdentityFile): Promise<void> {
  await file.pinMember(nodeId("n2"), OTHER);
  await file.pinMember(nodeId("n3"), THIRD);
}

let directory: ReturnType<typeof temporaryDirectory>;
let data: string;
beforeEach(() => {
  directory = temporaryDirectory();
  data = join(directory.path, "data");
});
afterEach(() => directory.remove());

const options = (overrides = {}) => ({
  directory: data,
  clusterId: "c1",
  id: nodeId("n1"),
  members: MEMBERS,
  ...overrides,
});

async function refusal(promise: Promise<unknown>): Promise<IdentityError> {
  const error = await promise.then(
    () => undefined,
    (caught: unknown) => caught,
  );
  expect(error).toBeInstanceOf(IdentityError);
  // One sentence: it ends with the only full stop that a space could follow.
  expect((error as Error).message).toMatch(/\.$/);
  expect((error as Error).message).not.toMatch(/\. [A-Z]/);
  return error as IdentityError;
}

describe("the identity of a data directory (identity.json)", () => {
  it("gets a random incarnation (directory ID) at initialization, and is loaded back unchanged", async () => {
    expect(await loadIdentity(data)).toBeUndefined();
    const identity = await initIdentity(options());
    expect(identity.incarnation).toMatch(/^[0-9a-f]{32}$/);
    expect(identity.members.map((member) => [member.id, member.incarnation])).toEqual([
      ["n1", identity.incarnation],
      ["n2", undefined],
      ["n3", undefined],
    ]);
    expect(identity.formed).toBe(false);
    expect(await loadIdentity(data, { clusterId: "c1", id: nodeId("n1") })).toEqual(identity);
    expect(readdirSync(data)).toEqual(["identity.json"]);
    const other = await initIdentity(options({ directory: join(directory.path, "other"), id: nodeId("n2") }));
    expect(other.incarnation).not.toBe(identity.incarnation);
  });

  it("lets bootstrap create the log once every member's incarnation (directory ID) is known, but never over a log that has been written to", async () => {
    const drawn = await initIdentity(options());
    const file = new IdentityFile(data, drawn);
    expect(() => initialBase(drawn)).toThrow(expect.toBeMessage("base without incarnations"));
    await meetAll(file);
    const formed = await file.form();
    expect(formed.formed).toBe(true);
    expect(await file.form()).toBe(formed);
    expect(await loadIdentity(data)).toEqual(formed);
    const log = await readLog(realDisk, data, formed);
    expect(log.shape.base).toEqual(initialBase(formed));
    expect(log.shape.base.configuration.members.map((member) => member.incarnation)).toEqual([
      drawn.incarnation,
      OTHER,
      THIRD,
    ]);
    // An identity.json that was put back from before: the log holds promises, and is not begun anew.
    const segment = join(data, "log", "00000000000000000001.wal");
    await new IdentityFile(data, { ...formed, formed: false }).form();
    writeFileSync(segment, Buffer.concat([readFileSync(segment), Buffer.from("something was promised")]));
    const again = new IdentityFile(data, { ...formed, formed: false });
    await expect(again.form()).rejects.toThrow(expect.toBeMessage("log without formed identity"));
  });

  it("is rejected for another cluster ID or node ID, with an error that names both IDs", async () => {
    await initIdentity(options());
    const cluster = await refusal(loadIdentity(data, { clusterId: "c2" }));
    expect(cluster.code).toBe("otherCluster");
    expect(cluster.message).toBeMessage("identity of another cluster", /^\S+/, "c1", "c2");
    const node = await refusal(loadIdentity(data, { id: nodeId("n2") }));
    expect(node.code).toBe("otherNode");
    expect(node.message).toBeMessage("identity of another node", /^\S+/, "n1", "n2");
  });

  it("fails to load with the code newerFormat if a newer version wrote it, and with unreadable if it is truncated or invalid", async () => {
    await initIdentity(options());
    const path = join(data, "identity.json");
    const text = readFileSync(path, "utf8");
    const cases: [string, string][] = [
      [text.replace(/"format": \d+/, `"format": ${NEWEST_FORMATS.identity + 1}`), "newerFormat"],
      [text.slice(0, -20), "unreadable"],
      ["", "unreadable"],
      ["[]", "unreadable"],
      [text.replace(/"format": \d+/, '"format": "1"'), "unreadable"],
      [text.replace('"id": "n2"', '"id": "N2"'), "unreadable"],
      [text.replace(/"incarnation": "[0-9a-f]/, '"incarnation": "x'), "unreadable"],
      [text.replace('"n1"', '"n9"'), "unreadable"],
    ];
    for (const [content, code] of cases) {
      expect(content).not.toBe(text);
      writeFileSync(path, content);
      expect((await refusal(loadIdentity(data))).code, content).toBe(code);
    }
    rmSync(path);
    mkdirSync(path);
    expect((await refusal(loadIdentity(data))).code).toBe("unreadable");
  });

  it("loads after an editor saves it with a BOM or as UTF-16, and an invalid field is named in the error", async () => {
    const made = await initIdentity(options());
    const path = join(data, "identity.json");
    const text = readFileSync(path, "utf8");
    const utf16 = Buffer.from(`\ufeff${text.replaceAll("\n", "\r\n")}`, "utf16le");
    for (const saved of [Buffer.from(`\ufeff${text}`), utf16, Buffer.from(utf16).swap16()]) {
      writeFileSync(path, saved);
      expect(await loadIdentity(data)).toEqual(made);
    }
    writeFileSync(path, text.replace('"formed": false', '"formed": "no"'));
    expect((await refusal(loadIdentity(data))).message).toBeMessage("identity field invalid", "formed");
  });

  it("is not initialized in a directory that has an identity, a log or other files", async () => {
    const file = new IdentityFile(data, await initIdentity(options()));
    expect((await refusal(initIdentity(options()))).code).toBe("alreadyInitialised");
    rmSync(join(data, "identity.json"));
    writeFileSync(join(data, "state.db"), "");
    expect((await refusal(initIdentity(options()))).message).toBeMessage("directory has other files");
    rmSync(join(data, "state.db"));
    await meetAll(file);
    await file.form();
    rmSync(join(data, "identity.json"));
    expect((await refusal(initIdentity(options()))).message).toBeMessage("identity lost");
  });

  it("can be initialized in a volume root that holds only system files such as lost+found", async () => {
    for (const name of ["lost+found", ".snapshot"]) mkdirSync(join(data, name), { recursive: true });
    writeFileSync(join(data, ".nfs0000000000a1b2c3"), "removed while it was open");
    expect(await holdsNothing(data)).toBe(true);
    expect((await initIdentity(options())).id).toBe("n1");
  });

  it("fails to initialize with an identity error if the directory cannot be created", async () => {
    const file = join(directory.path, "file");
    writeFileSync(file, "");
    const error = await refusal(initIdentity(options({ directory: join(file, "data") })));
    expect(["unwritable", "unreadable"]).toContain(error.code);
  });

  it("is written only after an fsync of the parent directory, and initialization survives EACCES or EINVAL from that fsync but fails on EIO", async () => {
    const disk = new MemoryDisk();
    await initIdentity(options({ directory: "/above/data" }), disk);
    const named = disk.trace.indexOf("rename /above/data/identity.json.tmp /above/data/identity.json");
    expect(disk.trace.indexOf("syncDirectory /above")).toBeGreaterThanOrEqual(0);
    expect(disk.trace.indexOf("syncDirectory /above")).toBeLessThan(named);
    const fails = (code: string) => {
      const other = new MemoryDisk();
      other.before = (operation) => {
        if (operation === "syncDirectory /above") throw Object.assign(new Error(code), { code });
      };
      return initIdentity(options({ directory: "/above/data" }), other);
    };
    expect((await fails("EACCES")).id).toBe("n1");
    expect((await fails("EINVAL")).id).toBe("n1");
    expect((await refusal(fails("EIO"))).code).toBe("unwritable");
  });

  it("is not created with a duplicate member, an invalid cluster ID, or a member list without this node", async () => {
    await expect(initIdentity(options({ id: nodeId("n9") }))).rejects.toThrow(RangeError);
    await expect(initIdentity(options({ members: [...MEMBERS, MEMBERS[0]] }))).rejects.toThrow(RangeError);
    await expect(initIdentity(options({ clusterId: "a b" }))).rejects.toThrow(RangeError);
    expect(existsSync(data)).toBe(false);
  });
});

describe("the incarnations (data directory IDs) of other members", () => {
  it("are stored durably in identity.json at first contact, and a different incarnation for the same node is then rejected", async () => {
    const file = new IdentityFile(data, await initIdentity(options()));
    await Promise.all([
      file.pinMember(nodeId("n2"), OTHER),
      file.pinMember(nodeId("n3"), "f".repeat(32)),
      file.pinMember(nodeId("n2"), OTHER),
    ]);
    const loaded = await loadIdentity(data);
    expect(loaded).toEqual(file.identity);
    expect(loaded?.members.map((member) => member.incarnation)).toEqual([
      file.identity.incarnation,
      OTHER,
      "f".repeat(32),
    ]);
    const error = await refusal(file.pinMember(nodeId("n2"), "e".repeat(32)));
    expect(error.code).toBe("otherIncarnation");
    expect(error.message).toBeMessage("incarnation changed", /0123[0-9a-f]+/, /e{32}/);
    await refusal(file.pinMember(nodeId("stranger"), OTHER));
    await refusal(file.pinMember(nodeId("n2"), "not hex"));
    expect(await loadIdentity(data)).toEqual(loaded);
  });

  it("are recorded neither in memory nor on disk if the fsync of identity.json fails", async () => {
    const disk = new MemoryDisk();
    const file = new IdentityFile("/data", await initIdentity(options({ directory: "/data" }), disk), disk);
    disk.before = (operation) => {
      if (operation.startsWith("sync ")) throw new Error("EIO");
    };
    await expect(file.pinMember(nodeId("n2"), OTHER)).rejects.toThrow(StorageFailure);
    expect(file.identity.members[1]?.incarnation).toBeUndefined();
    disk.before = () => {};
    expect((await loadIdentity("/data", {}, disk))?.members[1]?.incarnation).toBeUndefined();
  });

  it("survive a power loss at any disk operation of the bootstrap, which can then be resumed", async () => {
    const seen = { none: 0, drawn: 0, formed: 0 };
    for (let seed = 0; seed < 400; seed++) {
      const prng = new Prng(seed);
      const disk = new MemoryDisk();
      const end = seed % 30;
      disk.before = (_, count) => {
        if (count >= end) throw new Error("power lost");
      };
      const memory = options({ directory: "/data" });
      let resolved = 0;
      const steps = async (): Promise<void> => {
        const file = new IdentityFile("/data", await initIdentity(memory, disk), disk);
        resolved = 1;
        await meetAll(file);
        resolved = 2;
        await file.form();
        resolved = 3;
      };
      await steps().catch((error: Error) => expect(String(error)).toMatch(/power lost/));
      const after = disk.crash({ kind: "power", prng });
      const loaded = await loadIdentity("/data", {}, after);
      if (resolved > 0) expect(loaded).toBeDefined();
      if (resolved > 1)
        expect(loaded?.members.map((member) => member.incarnation).slice(1)).toEqual([OTHER, THIRD]);
      if (resolved > 2) expect(loaded?.formed).toBe(true);
      seen[loaded === undefined ? "none" : loaded.formed ? "formed" : "drawn"] += 1;
      // Wherever it stopped, the next start can go on from there.
      const file = new IdentityFile("/data", loaded ?? (await initIdentity(memory, after)), after);
      await meetAll(file);
      expect((await readLog(after, "/data", await file.form())).entries).toEqual([]);
    }
    expect(Math.min(seen.none, seen.drawn, seen.formed)).toBeGreaterThan(20);
  });
});
