/** Groups IP addresses by client. The state machine uses this parser, so its results must not depend on Node.js, or change. */

const OCTET = "(?:25[0-5]|2[0-4][0-9]|1[0-9]{2}|[1-9]?[0-9])";
const IPV4 = new RegExp(`^(?:${OCTET}\\.){3}${OCTET}$`);
const GROUP = /^[0-9a-f]{1,4}$/i;
/** An address, its zone, and the length of its prefix. */
const PARTS = /^([0-9a-f:.]{2,45})(%[0-9a-z.:-]+)?(?:\/([0-9]{1,3}))?$/i;
/** The start of an address in `2000::/3` with three groups, or with two and the length of its prefix. */
const GLOBAL_UNICAST = /^[23][0-9a-f]{3}:+[0-9a-f]+[:/]+[0-9a-f]/i;
/** `a.b.c.d:port`, `[v6]:port` or `[v6]`. */
const WITH_PORT = /^(?:(\d+(?:\.\d+){3}):\d+|\[([\da-f]*:[\w:.%-]+)\](?::\d+)?)$/i;

/** Which subjects of a policy count as addresses: all that can be one, those that can be nothing else, or none. */
export type SubjectMode = "ip" | "auto" | "text";

/** Some proxies report a client's port, which differs with each connection. Returns any other text unchanged. */
export function withoutPort(address: string): string {
  return address.replace(WITH_PORT, "$1$2");
}

/**
 * Reduces an IPv6 address to its /64 network, because one machine can use every address in that network, and unmaps an
 * IPv4 address such as `::ffff:10.0.0.1`. Returns a wider network, and any other text, unchanged.
 */
export function networkOf(address: string = "unknown", mode: SubjectMode = "ip"): string {
  const parsed = parseNetwork(address, mode);
  return parsed === undefined || parsed.isWide ? address : parsed.client;
}

/** Whether the text is a network of several clients, such as `10.0.0.0/8` or `2001:db8::/48`. */
export function isWideNetwork(text: string, mode: SubjectMode): boolean {
  return parseNetwork(text, mode)?.isWide === true;
}

function parseNetwork(text: string, mode: SubjectMode): { client: string; isWide: boolean } | undefined {
  if (mode === "text") return undefined;
  const [, address = "", zone, length] = PARTS.exec(text) ?? [];
  if (mode === "ip" && zone === undefined && IPV4.test(address)) {
    const bits = Number(length ?? 32);
    return bits > 32 ? undefined : { client: address, isWide: bits < 32 };
  }
  const groups = parseIPv6(address);
  const bits = Number(length ?? 128);
  if (groups === undefined || bits > 128) return undefined;
  if (groups[5] === 0xffff && groups.findIndex((group) => group !== 0) === 5) {
    const [high = 0, low = 0] = groups.slice(6);
    return { client: `${high >> 8}.${high & 255}.${low >> 8}.${low & 255}`, isWide: bits < 128 };
  }
  // IDs such as `7::42` and `2001::42` are valid addresses too.
  if (mode === "auto" && !GLOBAL_UNICAST.test(text)) return undefined;
  const prefix = groups.slice(0, 4).map((group) => group.toString(16));
  return { client: `${prefix.join(":")}::/64`, isWide: bits < 64 };
}

/** Returns eight groups of 16 bits. */
function parseIPv6(address: string): number[] | undefined {
  const last = address.slice(address.lastIndexOf(":") + 1);
  if (IPV4.test(last)) {
    const [a = 0, b = 0, c = 0, d = 0] = last.split(".").map(Number);
    const groups = parseIPv6(`${address.slice(0, -last.length)}0:0`);
    return groups && [...groups.slice(0, 6), a * 256 + b, c * 256 + d];
  }
  const halves = address.split("::").map((half) => (half === "" ? [] : half.split(":")));
  const [head = [], tail = []] = halves;
  const omitted = 8 - head.length - tail.length;
  if (halves.length === 1 ? omitted !== 0 : halves.length > 2 || omitted < 1) return undefined;
  const groups = [...head, ...new Array<string>(omitted).fill("0"), ...tail];
  return groups.every((group) => GROUP.test(group))
    ? groups.map((group) => Number.parseInt(group, 16))
    : undefined;
}
