/** A store whose log is archived step by step, as a schedule would do it. */

import { mkdirSync } from "node:fs";
import { writeFile } from "node:fs/promises";
import { dirname, join } from "node:path";
import { onTestFinished } from "vitest";
import { NEWEST_VERSION } from "../../../src/base/index.ts";
import { type Entry, type EntryBody, term, index as toIndex } from "../../../src/raft/index.ts";
import { encodePayload, type Operation, payloadFormat } from "../../../src/state-machine/index.ts";
import { formatBackupName } from "../../../src/store/archive/file-names.ts";
import { encodeEntries, encodeFrame, type LogStart } from "../../../src/store/archive/log-format.ts";
import { LogWriter } from "../../../src/store/archive/log-writer.ts";
import { listIncarnations } from "../../../src/store/archive/origin.ts";
import { openStore } from "../../../src/store/directory/open.ts";
import { type NodeStore, restoreBackup, type Until, writeBackup } from "../../../src/store/index.ts";
import type { Identity } from "../../../src/store/types.ts";
import { SELF } from "../backup-source.ts";
import { form } from "../formed-directory.ts";
import { newDirectory } from "../sparse-node.ts";
import { chainEntries, command } from "./sample-log.ts";

const HIT: Operation = { kind: "add", key: "hits", by: 1n };

export class ArchivedNode {
  readonly folder: string;
  /** The digest of the state after each index. */
  readonly digests: Map<number, number> = new Map();
  readonly #store: NodeStore;
  readonly #writer: LogWriter;
  /** The end of the archived log. */
  #archived: LogStart;
  #pending: Entry[] = [];
  #seq = 0;
  /** Backups are named by whole seconds, so each gets a later second than the previous one. */
  static #namedAt = Date.now();

  private constructor(folder: string, store: NodeStore, writer: LogWriter, clusterId: string) {
    this.folder = folder;
    this.#store = store;
    this.#writer = writer;
    const { index, chain, configuration } = store.recovered.base;
    this.#archived = { clusterId, incarnations: listIncarnations(configuration), skipped: 0, index, chain };
  }

  static async start(): Promise<ArchivedNode> {
    const directory = newDirectory();
    const folder = join(dirname(directory), "backups");
    mkdirSync(folder);
    return await ArchivedNode.#open(folder, directory, await form(directory, "n1"));
  }

  static async #open(folder: string, directory: string, identity: Identity): Promise<ArchivedNode> {
    const store = await openStore({ directory, identity });
    const writer = await LogWriter.open(folder);
    onTestFinished(async () => void (await Promise.allSettled([store.close(), writer.finish()])));
    return new ArchivedNode(folder, store, writer, identity.clusterId);
  }

  /** Returns the cluster c2, which continues in the same schedule's directory. */
  async restore(until: Until): Promise<ArchivedNode> {
    await this.finishFile();
    const directory = newDirectory();
    const { identity } = await restoreBackup({
      ...SELF,
      file: this.folder,
      until,
      directory,
      clusterId: "c2",
    });
    return await ArchivedNode.#open(this.folder, directory, identity);
  }

  get #last(): { readonly index: number; readonly chain: number } {
    return this.#pending.at(-1) ?? this.#archived;
  }

  /** Applies one entry, by default an increment of `hits`, and returns its index. */
  write(time: number, operation: Operation = HIT, resetTo?: number): Promise<number> {
    const items = [{ kind: "command", command: { operation } }] as const;
    const head = {
      format: payloadFormat(NEWEST_VERSION),
      elapsed: 1,
      time,
      workLimit: 100,
      ...(resetTo && { resetTo }),
    };
    return this.apply(command(encodePayload({ ...head, items })));
  }

  async apply(body: EntryBody): Promise<number> {
    const append = chainEntries(this.#last, [body]);
    const hardState = { term: term(3), vote: undefined, commit: toIndex(this.#last.index) };
    await this.#store.write({ seq: ++this.#seq, hardState, append });
    const applied = await this.#store.apply(append, false);
    this.digests.set(applied.index, applied.totals.digest);
    this.#pending.push(...append);
    return applied.index;
  }

  /** Adds an entry to the next frame that this version does not apply. */
  addUnapplied(body: EntryBody): void {
    this.#pending.push(...chainEntries(this.#last, [body]));
  }

  /** Archives the entries since the previous poll as one frame. */
  async poll(time: number, digest: number = this.digests.get(this.#last.index) ?? 0): Promise<void> {
    const { index, chain } = this.#last;
    const mark = { index, chain, digest, time };
    await this.#writer.append(this.#archived, encodeFrame(mark, encodeEntries(this.#pending)), mark);
    this.#advance();
  }

  /** Loses the entries since the previous poll. */
  async leaveGap(): Promise<void> {
    await this.finishFile();
    this.#advance();
  }

  #advance(): void {
    const { index, chain } = this.#last;
    this.#archived = { ...this.#archived, index, chain };
    this.#pending = [];
  }

  finishFile(): Promise<void> {
    return this.#writer.finish();
  }

  /** Returns the path of the backup. */
  async backUp(): Promise<string> {
    const manifest = await this.#store.takeSnapshot();
    const snapshot = this.#store.holdSnapshot(manifest.meta) ?? "";
    ArchivedNode.#namedAt = Math.max(ArchivedNode.#namedAt, Date.now()) + 1_000;
    const file = join(this.folder, formatBackupName(ArchivedNode.#namedAt));
    await writeFile(file, writeBackup(manifest, snapshot, "1.2.3"));
    return file;
  }
}
