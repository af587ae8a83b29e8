import { describe, expect, it } from "vitest";
import { parseLine, type Request, readLog } from "../../../examples/replay/access-log.ts";

const COMBINED =
  '83.149.9.216 - - [17/May/2015:10:05:03 +0000] "GET /images/kibana.png?size=2 HTTP/1.1" 200 203023 "http://semicomplete.com/" "Mozilla/5.0"';

describe("the access log parser", () => {
  it("extracts the visitor, path, status, hour and bytes from the combined log format", () => {
    expect(parseLine(COMBINED)).toEqual({
      visitor: "83.149.9.216",
      path: "/images/kibana.png",
      status: "200",
      hour: "2015-05-17T10",
      bytes: 203_023,
    } satisfies Request);
  });

  it("accepts the common log format, and a line that is truncated within the user agent", () => {
    const common = COMBINED.replace(/ "http.*$/, "");
    expect(parseLine(common)).toEqual(parseLine(COMBINED));
    expect(parseLine(COMBINED.slice(0, -5))).toEqual(parseLine(COMBINED));
  });

  it("reads a size of '-' as 0 bytes", () => {
    expect(parseLine(COMBINED.replace("200 203023", "304 -"))).toMatchObject({ status: "304", bytes: 0 });
  });

  it("keeps an escaped quote as part of the path", () => {
    expect(parseLine(COMBINED.replace("kibana.png", String.raw`a\"b`))?.path).toBe(String.raw`/images/a\"b`);
  });

  it.each([
    ["an empty line", ""],
    ["a line that is cut off before its status", COMBINED.slice(0, 90)],
    ["a line without a method and a path", COMBINED.replace(/"GET[^"]*"/, '"-"')],
    ["an unknown month name", COMBINED.replace("May", "Mai")],
  ])("refuses %s", (_, line) => {
    expect(parseLine(line)).toBeUndefined();
  });

  it("parses all 10,000 lines of the sample log", () => {
    const lines = readLog();
    expect(lines).toHaveLength(10_000);
    expect(lines.filter((line) => parseLine(line) === undefined)).toEqual([]);
  });
});
