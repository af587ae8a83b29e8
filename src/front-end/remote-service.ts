/** The node as the API sees it from the thread of the door. */

import { defined } from "../base/index.ts";
import { type Bundle, packBundle } from "../counter/index.ts";
import {
  type BackupResult,
  type BundleResult,
  Bundler,
  type BundleTaker,
  type ClusterView,
  ClusterWatch,
  type Consistency,
  type NodeId,
  type NodeService,
  type TelemetrySource,
  type TelemetryUpdate,
  withUpgradeGate,
} from "../service/index.ts";
import { type FrontEndCalls, type FrontEndSettings, type NodeCalls, unpackResult } from "./calls.ts";
import { Gets } from "./gets.ts";
import type { Link } from "./link.ts";

interface Writer {
  readonly items: Bundle["items"];
  readonly answer: (result: BundleResult) => void;
}

export class RemoteService implements NodeService {
  readonly id: NodeId;
  readonly version: string;
  readonly telemetry: TelemetrySource;
  readonly cluster: ClusterWatch = new ClusterWatch(() => this.#view);
  #view: ClusterView;
  readonly #node: Link<NodeCalls>;
  readonly #bundler: Bundler;
  /** For writes that are not to be held. */
  readonly #failFast: Bundler;
  /** Who waits for what became of a bundle. */
  readonly #writers: Map<number, Writer> = new Map();
  readonly #gets: Readonly<Record<Consistency, Gets>>;
  readonly #followers: Map<number, (news: TelemetryUpdate) => void> = new Map();
  #ids = 0;

  constructor(
    { id, version, view }: Pick<FrontEndSettings, "id" | "version" | "view">,
    node: Link<NodeCalls>,
  ) {
    this.id = id;
    this.version = version;
    this.#view = view;
    this.#node = node;
    this.#bundler = new Bundler((...taken) => this.#take({}, ...taken));
    this.#failFast = new Bundler((...taken) => this.#take({ failFast: true }, ...taken));
    // One state answers all reads of a message. A watch relies on that.
    const together = (send: () => void): void => node.join(send);
    this.#gets = {
      linearizable: new Gets((query) => node.call("read", query, "linearizable"), together),
      stale: new Gets((query) => node.call("read", query, "stale"), together),
    };
    this.telemetry = {
      measures: () => node.call("measures"),
      follow: (options, hear) => {
        const follower = ++this.#ids;
        this.#followers.set(follower, hear);
        node.tell("follow", follower, options);
        return () => {
          this.#followers.delete(follower);
          node.tell("unfollow", follower);
        };
      },
    };
  }

  /** What the main thread tells this service. */
  readonly hears: Pick<FrontEndCalls, "setView" | "wrote" | "news"> = {
    setView: (view) => {
      this.#view = view;
      this.cluster.publish();
    },
    wrote: (id, result) => {
      const { items, answer } = defined(this.#writers.get(id), "front end: each bundle has one answer");
      this.#writers.delete(id);
      answer(unpackResult(result, items));
    },
    news: (id, news) => this.#followers.get(id)?.(news),
  };

  #take(
    how: Pick<Bundle, "failFast">,
    ...[{ items, commands, bytes, periods }, answer, isFull]: Parameters<BundleTaker>
  ): void | Promise<void> {
    const bundleId = ++this.#ids;
    this.#writers.set(bundleId, { items, answer });
    const rest = periods === undefined ? how : { ...how, periods };
    const args = [bundleId, commands, bytes, packBundle({ items }), rest] as const;
    // The reply to a call says that the main thread has taken it.
    const taken = isFull ? this.#node.call("write", ...args) : this.#node.tell("write", ...args);
    this.#node.flush();
    return taken;
  }

  readonly write: NodeService["write"] = withUpgradeGate(this.cluster, (command) =>
    this.#bundler.write(command),
  );
  readonly writeNow: NodeService["writeNow"] = (bundle) => this.#failFast.writeAll(bundle);
  readonly read: NodeService["read"] = (query, consistency, minIndex = 0) =>
    query.kind === "get" && query.per === undefined && minIndex === 0
      ? this.#gets[consistency].read(query.key)
      : this.#node.call("read", query, consistency, minIndex);
  readonly changeMembership: NodeService["changeMembership"] = (request) =>
    this.#node.call("changeMembership", request);
  readonly planMembership: NodeService["planMembership"] = (request) =>
    this.#node.call("planMembership", request);
  readonly transferLeadership: NodeService["transferLeadership"] = (to, from) =>
    this.#node.call("transferLeadership", to, from);
  readonly status: NodeService["status"] = () => this.#node.call("status");
  readonly members: NodeService["members"] = () => this.#node.call("members");
  readonly checks: NodeService["checks"] = () => this.#node.call("checks");

  async backup(): Promise<BackupResult> {
    const result = await this.#node.call("backup");
    if (result.kind === "failed") return result;
    const { id, ...backup } = result;
    return { ...backup, release: () => this.#node.tell("release", id) };
  }
}
