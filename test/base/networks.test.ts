import { BlockList, isIP } from "node:net";
import { expect, it } from "vitest";
import { isWideNetwork, networkOf, Prng, withoutPort } from "../../src/base/index.ts";
import { cases } from "../support/cases.ts";

/** An address in any of its spellings, sometimes with a typo. */
function drawText(prng: Prng): string {
  const group = () => prng.pick(["0", "000", "FFFF", prng.between(0, 65_535).toString(16)]);
  const ipv4 = Array.from({ length: 4 }, () => prng.between(0, 259)).join(".");
  const head = prng.chance(0.3) ? ["0", "0", "0", "0", "0", "ffff"] : Array.from({ length: 6 }, group);
  const groups = [...head, ...(prng.chance(0.3) ? [ipv4] : [group(), group()])];
  const from = prng.between(0, 8);
  const short = `${groups.slice(0, from).join(":")}::${groups.slice(from + prng.between(0, 8)).join(":")}`;
  const text = prng.pick([ipv4, groups.join(":"), short, short]) + prng.pick(["", "", "", "%eth0"]);
  if (prng.chance(0.6)) return text;
  const at = prng.between(0, text.length);
  return text.slice(0, at) + prng.pick(["", ...":.0g% \n"]) + text.slice(at + prng.between(0, 1));
}

it("IP address parsing agrees with node:net, and maps IPv6 addresses to their /64 or mapped IPv4 address", () => {
  const prng = new Prng(1);
  const mapped = new BlockList();
  mapped.addSubnet("::ffff:0:0", 96, "ipv6");
  const seen = new Set<string>();
  for (let left = 2_000 + cases(8_000); left > 0; left--) {
    const text = drawText(prng);
    const network = networkOf(text);
    const [[address = ""], [base = "", bits]] = [text.split("%"), network.split("/")];
    seen.add(`${isIP(text)} to ${isIP(base)}`);
    expect([isWideNetwork(`${text}/8`, "ip"), networkOf(network)], text).toEqual([isIP(text) !== 0, network]);
    if (isIP(text) !== 6) {
      expect(network).toBe(text);
      continue;
    }
    const list = new BlockList();
    if (mapped.check(address, "ipv6")) list.addAddress(network, "ipv4");
    else list.addSubnet(base, Number(bits), "ipv6");
    expect(list.check(address, "ipv6"), text).toBe(true);
    expect(network, text).toMatch(/^(?:[\d.]+|(?:(?:0|[1-9a-f][\da-f]*):){4}:\/64)$/);
  }
  expect([...seen].sort()).toEqual(["0 to 0", "4 to 4", "6 to 4", "6 to 6"]);
});

it.each([
  ["10.0.0.1/32 is normalized to the single address 10.0.0.1", "10.0.0.1/32", "10.0.0.1", false],
  ["10.0.0.0/31 is kept, and spans several IPv4 addresses", "10.0.0.0/31", "10.0.0.0/31", true],
  [
    "10.0.0.1/33 has an invalid prefix length, so it is left unchanged and is not a range",
    "10.0.0.1/33",
    "10.0.0.1/33",
    false,
  ],
  [
    "2001:DB8::/64 is normalized to lower case, and spans only one IPv6 /64",
    "2001:DB8::/64",
    "2001:db8:0:0::/64",
    false,
  ],
  ["2001:db8::1/128 is normalized to its enclosing /64", "2001:db8::1/128", "2001:db8:0:0::/64", false],
  ["2001:db8::/63 is kept, and spans several IPv6 /64 networks", "2001:db8::/63", "2001:db8::/63", true],
  [
    "::1/129 has an invalid prefix length, so it is left unchanged and is not a range",
    "::1/129",
    "::1/129",
    false,
  ],
  [
    "::ffff:10.0.0.0/120 is kept, and spans several IPv4-mapped addresses",
    "::ffff:10.0.0.0/120",
    "::ffff:10.0.0.0/120",
    true,
  ],
])("the CIDR %s", (_, text, network, isWide) => {
  expect([networkOf(text), isWideNetwork(text, "ip")]).toEqual([network, isWide]);
});

it("removes the port of any address, and leaves bare addresses and host names unchanged", () => {
  const prng = new Prng(2);
  for (const text of Array.from({ length: 1_000 }, () => drawText(prng)).filter(isIP)) {
    const host = isIP(text) === 4 ? text : `[${text}]`;
    expect([withoutPort(text), withoutPort(`${host}:${prng.between(1, 65_535)}`)]).toEqual([text, text]);
  }
  for (const text of ["db:5432", "1.2:3", "10.0.0.1:a", "[a]:1"]) expect(withoutPort(text)).toBe(text);
});

it.for([
  ["2001:db8::1", "2001:db8:0:0::/64"],
  ["2A02:8108:1:2:3:4:5:6", "2a02:8108:1:2::/64"],
  ["2001:db8::/64", "2001:db8:0:0::/64"],
  ["3fff::1:2", "3fff:0:0:0::/64"],
  ["::ffff:203.0.113.7", "203.0.113.7"],
  ...["7::42", "2001::42", "2001:db8::", "200:1:2::3", "4000:1::2", "fe80:1::1", "::1"].map((id) => [id, id]),
  ...["10.0.0.1:5432", "10.0.0.1/32", "[2001:db8::1]:443", "20:00:00:25:b5:00:00:0f"].map((id) => [id, id]),
])("by default, the subject %s counts as %s", ([text, counted]) => {
  expect([networkOf(text, "auto"), networkOf(text, "text")]).toEqual([counted, text]);
});
