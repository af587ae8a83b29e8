/**
 * A node that sheds requests lets the operating system drop most new connections, and TCP repeats a dropped one only after a second.
 * So that a diagnosis still gets through, its reads start further connection attempts meanwhile.
 */

import { AsyncLocalStorage } from "node:async_hooks";
import { subscribe } from "node:diagnostics_channel";
import type { Socket } from "node:net";

const REDIAL = { intervalMs: 100, attemptsMax: 30 } as const;

/** The sockets that the current read has opened. */
const OPENED: AsyncLocalStorage<Socket[]> = new AsyncLocalStorage();

subscribe("net.client.socket", (message) => {
  OPENED.getStore()?.push((message as { readonly socket: Socket }).socket);
});

/** A `fetch` for reads only, because the request may be sent more than once. A node that has accepted a connection gets no further ones. */
export async function fetchRedialing(...request: Parameters<typeof fetch>): Promise<Response> {
  const sockets: Socket[] = [];
  const attempts: Promise<Response>[] = [];
  let timer: NodeJS.Timeout | undefined;
  let response: Response | undefined;
  try {
    response = await new Promise<Response>((resolve, reject) => {
      const dial = (): void => {
        const attempt = OPENED.run(sockets, () => fetch(...request));
        attempts.push(attempt);
        // A proxy may reset the further connections, so only the first attempt can fail the read.
        attempt.then(resolve, attempts.length === 1 ? reject : () => undefined);
      };
      dial();
      timer = setInterval(() => {
        const isWaiting = sockets.length > 0 && sockets.every(({ connecting }) => connecting);
        if (isWaiting && attempts.length < REDIAL.attemptsMax) dial();
      }, REDIAL.intervalMs);
    });
    return response;
  } finally {
    clearInterval(timer);
    // Aborting `fetch` does not cancel its attempt to connect, which would keep the process alive for 10 s.
    for (const socket of sockets)
      if (socket.connecting) socket.destroy(new Error("the request was cancelled"));
    for (const attempt of attempts)
      attempt.then((other) => (other === response ? undefined : other.body?.cancel())).catch(() => undefined);
  }
}
