import { readFileSync } from "node:fs";
import { expect } from "vitest";

const HANG_MS = 20_000;

/** The length of the port's accept queue, which Linux reports as the `rx_queue` of a socket in the state LISTEN (0A). */
function countWaiting(port: number): number {
  const local = `0100007F:${port.toString(16).toUpperCase().padStart(4, "0")}`;
  const row = new RegExp(`${local} 00000000:0000 0A \\w+:(\\w+)`).exec(readFileSync("/proc/net/tcp", "utf8"));
  return Number.parseInt(row?.[1] ?? "", 16);
}

/** Expects the connections that this turn of the event loop has opened in the port's accept queue. Needs Linux. */
export async function expectWaiting(port: number, count: number): Promise<void> {
  await new Promise((resolve) => process.nextTick(resolve));
  // A busy kernel may finish the handshakes later. This loop blocks, so that the server accepts nothing meanwhile.
  const deadlineMs = Date.now() + HANG_MS;
  while (countWaiting(port) < count && Date.now() < deadlineMs);
  expect(countWaiting(port)).toBe(count);
}
