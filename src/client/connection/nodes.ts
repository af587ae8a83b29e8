/** Tracks the nodes that a client can use: the configured URLs, and those discovered from the cluster. */

import { normalizeBaseUrl } from "./base-url.ts";

/** The part of a node's status that discovery uses. */
export interface Members {
  readonly clusterId: string;
  /** The node's commit index. */
  readonly commit: number;
  /** The URLs of all members; empty if the node does not know any yet. */
  readonly apis: readonly string[];
  /** The members' incarnations, in the order of `apis`. An incarnation is a random ID, so it is unique across clusters. */
  readonly incarnations?: readonly (string | undefined)[];
  /** The advertised URL and the incarnation of the node that responded. */
  readonly apiUrl?: string | undefined;
  readonly incarnation?: string | undefined;
}

/**
 * Orders the URLs for the next call. A configured URL is never forgotten, because it may be a load balancer or a DNS
 * name. It is skipped only while it is both failing and missing from the cluster's member list. A discovered URL is
 * used only while it is in the member list and is verified to lead to that member.
 */
export class Nodes {
  readonly #configured: readonly string[];
  readonly #usesDiscovered: boolean;
  /** The incarnation of each member, by URL. A member without an incarnation cannot be verified, and is trusted. */
  #members: ReadonlyMap<string, string | undefined> = new Map();
  /** The incarnation that was found at each URL, until a request to that URL fails. */
  readonly #verified = new Map<string, string>();
  #latest: { readonly clusterId: string; readonly commit: number } | undefined;
  #isDirect = false;
  #configuredMembers: readonly string[] = [];
  /** The URLs that did not respond to their latest request. */
  readonly #failing = new Set<string>();
  #preferred: string | undefined;
  /** Cached until any of the fields above changes. */
  #candidates: readonly string[] | undefined;

  /** @param usesDiscovered - if false, calls go to a member only after a redirect to it. */
  constructor(configured: readonly string[], usesDiscovered = true) {
    this.#configured = configured;
    this.#usesDiscovered = usesDiscovered;
  }

  /**
   * Whether a configured URL is, or was, the advertised URL of a member. Otherwise the configured URLs may belong to a
   * proxy that shards keys over several clusters, and a call that bypassed the proxy could reach the wrong cluster.
   */
  get isDirect(): boolean {
    return this.#isDirect;
  }

  isConfigured(url: string): boolean {
    return this.#configured.includes(url);
  }

  /** Whether `url` is configured or discovered, as opposed to known only from a redirect. */
  knows(url: string): boolean {
    return this.isConfigured(url) || this.#members.has(url);
  }

  /** Whether `url` leads straight to a member, and not to a proxy. */
  isMember(url: string): boolean {
    return this.#configuredMembers.includes(url) || (this.#members.has(url) && this.isUsable(url));
  }

  isFailing(url: string): boolean {
    return this.#failing.has(url);
  }

  /** Whether any call may be sent to `url`. */
  isUsable(url: string): boolean {
    return this.isConfigured(url) || (this.#isDirect && this.#members.has(url) && !this.needsProbe(url));
  }

  /** Whether `url` is a discovered URL that is not verified to lead to its member. */
  needsProbe(url: string): boolean {
    const incarnation = this.#members.get(url);
    return incarnation !== undefined && this.#verified.get(url) !== incarnation && !this.isConfigured(url);
  }

  /** Returns the discovered URLs that a successful probe would add to the candidates. */
  unverified(): string[] {
    return this.#discovered().filter((url) => this.needsProbe(url));
  }

  #discovered(): string[] {
    return this.#isDirect && this.#usesDiscovered ? [...this.#members.keys()] : [];
  }

  /**
   * Returns the URLs to try: first the likely leader, then the nodes that follow it in a fixed order, and failing nodes
   * last.
   */
  candidates(): string[] {
    this.#candidates ??= this.#orderCandidates();
    return this.#candidates.slice();
  }

  #orderCandidates(): string[] {
    const all = this.#all();
    const at = this.#preferred === undefined ? -1 : all.indexOf(this.#preferred);
    const others = [...all.slice(at + 1), ...all.slice(0, Math.max(at, 0))];
    const healthy = others.filter((url) => !this.#failing.has(url));
    const rest = others.filter((url) => this.#failing.has(url));
    return this.#preferred === undefined ? [...healthy, ...rest] : [this.#preferred, ...healthy, ...rest];
  }

  #all(): readonly string[] {
    const discovered = this.#discovered().filter((url) => !this.needsProbe(url));
    const named = discovered.some((url) => !this.#failing.has(url));
    const configured = this.#configured.filter(
      (url) => !named || discovered.includes(url) || !this.#failing.has(url),
    );
    return [...configured, ...discovered.filter((url) => !configured.includes(url))];
  }

  /** Makes `url` the first choice, because it was named as the leader or has just served a request. */
  prefer(url: string): void {
    if (url !== this.#preferred) this.#candidates = undefined;
    this.#preferred = url;
  }

  /** Records that `url` responded, even if with a refusal. */
  responded(url: string): void {
    if (this.#failing.delete(url) || this.#preferred === undefined) this.#candidates = undefined;
    if (this.isUsable(url)) this.#preferred ??= url;
  }

  /** Records that `url` could not serve a request. @param silent - true if it sent no response at all. */
  failed(url: string, silent: boolean): void {
    this.#candidates = undefined;
    if (silent) this.#failing.add(url);
    else this.#failing.delete(url);
    // Another server may take over the address of a node that is down.
    if (silent) this.#verified.delete(url);
    if (this.#preferred === url) this.#preferred = undefined;
  }

  /**
   * Records the response to a status request at `url`. Returns false if the URL should lead to a particular member, and
   * the response does not come from that member.
   */
  identify(url: string, status: Members | undefined): boolean {
    this.#candidates = undefined;
    const expected = this.isConfigured(url) ? undefined : this.#members.get(url);
    if (expected !== undefined) {
      if (status === undefined || status.clusterId !== this.#latest?.clusterId) return false;
      if ((status.incarnation ?? expected) !== expected) return false;
      this.#verified.set(url, expected);
    }
    this.#failing.delete(url);
    return true;
  }

  /**
   * Adopts the member list from the node at `base`. The list is ignored if it is older than the current one, or if it
   * comes from a different cluster and `base` is not a configured URL.
   */
  learn(base: string, status: Members): void {
    if (!this.identify(base, status)) {
      this.failed(base, true);
      return;
    }
    const { clusterId, commit, apis, incarnations, apiUrl } = status;
    const members = new Map<string, string | undefined>();
    for (const [at, api] of apis.entries()) {
      const url = normalizeBaseUrl(api);
      if (url !== undefined) members.set(url, incarnations?.[at]);
    }
    if (members.size === 0) return;
    if (this.#latest?.clusterId === clusterId) {
      if (commit < this.#latest.commit) return;
    } else if (this.#latest !== undefined && !this.isConfigured(base)) return;
    else this.#isDirect = false;
    this.#latest = { clusterId, commit };
    this.#members = members;
    this.#configuredMembers = this.#configured.filter((url) => shareAddress([url], apis));
    this.#isDirect ||= apiUrl === undefined || shareAddress(this.#configured, [apiUrl, ...apis]);
    this.identify(base, status);
    for (const url of this.#failing) if (!this.knows(url)) this.#failing.delete(url);
    for (const url of this.#verified.keys()) if (!members.has(url)) this.#verified.delete(url);
    const preferred = this.#preferred;
    if (preferred !== undefined && preferred !== base && !this.isUsable(preferred))
      this.#preferred = undefined;
  }
}

/** Whether both lists contain the same address. The scheme is ignored, and all names of the loopback address are equal. */
function shareAddress(some: readonly string[], others: readonly string[]): boolean {
  const address = (url: string): string | undefined =>
    normalizeBaseUrl(url)
      ?.replace(/^https?:\/\//, "")
      .replace(/^(?:localhost|\[::1\])(?=[:/]|$)/, "127.0.0.1");
  const addresses = new Set(some.map(address));
  return others.some((url) => addresses.has(address(url)));
}
