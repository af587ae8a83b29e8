/** Tracks the nodes that a client can use: the configured URLs, and those discovered from the cluster. */

import { normalizeBaseUrl } from "./base-url.ts";

/** The part of a node's status that discovery uses. */
export interface Members {
  readonly clusterId: string;
  /** The node's commit index. */
  readonly commit: number;
  /** The URLs of all members; empty if the node does not know any yet. */
  readonly apis: readonly string[];
}

/**
 * Orders the URLs for the next call. A configured URL is never forgotten, because it may be a load balancer or a DNS
 * name. It is skipped only while it is both failing and missing from the cluster's member list. A discovered URL is
 * dropped as soon as it leaves the member list.
 */
export class Nodes {
  readonly #configured: readonly string[];
  #discovered: readonly string[] = [];
  #latest: { readonly clusterId: string; readonly commit: number } | undefined;
  /** The URLs that did not respond to their latest request. */
  readonly #failing = new Set<string>();
  #preferred: string | undefined;

  constructor(configured: readonly string[]) {
    this.#configured = configured;
  }

  /** Whether `url` is configured or discovered, as opposed to known only from a redirect. */
  knows(url: string): boolean {
    return this.#configured.includes(url) || this.#discovered.includes(url);
  }

  /**
   * Returns the URLs to try: first the likely leader, then the nodes that follow it in a fixed order, and failing nodes
   * last.
   */
  candidates(): string[] {
    const all = this.#all();
    const at = this.#preferred === undefined ? -1 : all.indexOf(this.#preferred);
    const others = [...all.slice(at + 1), ...all.slice(0, Math.max(at, 0))];
    const healthy = others.filter((url) => !this.#failing.has(url));
    const rest = others.filter((url) => this.#failing.has(url));
    return this.#preferred === undefined ? [...healthy, ...rest] : [this.#preferred, ...healthy, ...rest];
  }

  #all(): readonly string[] {
    const named = this.#discovered.some((url) => !this.#failing.has(url));
    const configured = this.#configured.filter(
      (url) => !named || this.#discovered.includes(url) || !this.#failing.has(url),
    );
    return [...configured, ...this.#discovered.filter((url) => !configured.includes(url))];
  }

  /** Makes `url` the first choice, because it was named as the leader or has just served a request. */
  prefer(url: string): void {
    this.#preferred = url;
  }

  /** Records that `url` responded, even if with a refusal. */
  responded(url: string): void {
    this.#failing.delete(url);
    this.#preferred ??= url;
  }

  /** Records that `url` could not serve a request. @param silent - true if it sent no response at all. */
  failed(url: string, silent: boolean): void {
    if (silent) this.#failing.add(url);
    else this.#failing.delete(url);
    if (this.#preferred === url) this.#preferred = undefined;
  }

  /**
   * Adopts the member list from the node at `base`. The list is ignored if it is older than the current one, or if it
   * comes from a different cluster and `base` is not a configured URL.
   */
  learn(base: string, { clusterId, commit, apis }: Members): void {
    const discovered = apis.map(normalizeBaseUrl).filter((url) => url !== undefined);
    if (discovered.length === 0) return;
    if (this.#latest?.clusterId === clusterId) {
      if (commit < this.#latest.commit) return;
    } else if (this.#latest !== undefined && !this.#configured.includes(base)) return;
    this.#latest = { clusterId, commit };
    this.#discovered = [...new Set(discovered)];
    for (const url of this.#failing) if (!this.knows(url)) this.#failing.delete(url);
    const preferred = this.#preferred;
    if (preferred !== undefined && preferred !== base && !this.knows(preferred)) this.#preferred = undefined;
  }
}
