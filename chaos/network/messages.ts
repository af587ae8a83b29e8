/**
 * Splits the traffic between nodes into messages, so that one can be lost without damaging the next. On an encrypted link, a
 * lost message ends the connection.
 */

/** The length and the checksum before each message. */
const HEADER_BYTES = 8;
/** Before each TLS record: its type, a version, and its length (RFC 8446, 5.1). */
const RECORD_HEADER_BYTES = 5;
/** The lowest TLS record type. The first byte of a plain message, the top byte of its length, is always lower. */
const RECORD_TYPE_MIN = 20;
const HEAD_END = Buffer.from("\r\n\r\n");
/** Longer headers and messages are forwarded without splitting. */
const HELD_BYTES_MAX = 32 * 1024 * 1024;

/** A piece of the traffic. */
export interface Part {
  readonly bytes: Buffer;
  /** The number of the message, from 0. Undefined for other data, such as HTTP headers and files. */
  readonly message: number | undefined;
}

/**
 * Splits one direction of a connection. It begins with an HTTP header. After an upgrade, messages follow. The handshake may turn
 * encryption on; from there on, each TLS record counts as a message.
 */
export class Splitter {
  #state: "head" | "messages" | "bytes" = "head";
  #held: Buffer = Buffer.alloc(0);
  #messages = 0;

  /** Takes the next bytes, and returns every part that is now complete. */
  push(chunk: Buffer): Part[] {
    this.#held = this.#held.length === 0 ? chunk : Buffer.concat([this.#held, chunk]);
    const parts: Part[] = [];
    for (let part = this.#next(); part !== undefined; part = this.#next()) parts.push(part);
    return parts;
  }

  #next(): Part | undefined {
    if (this.#held.length === 0) return undefined;
    if (this.#held.length > HELD_BYTES_MAX) this.#state = "bytes";
    switch (this.#state) {
      case "head": {
        const end = this.#held.indexOf(HEAD_END);
        if (end < 0) return undefined;
        const head = this.#take(end + HEAD_END.length);
        this.#state = isUpgrade(head.toString("latin1")) ? "messages" : "bytes";
        return { bytes: head, message: undefined };
      }
      case "messages": {
        const size = sizeOf(this.#held);
        if (size === undefined || this.#held.length < size) return undefined;
        return { bytes: this.#take(size), message: this.#messages++ };
      }
      case "bytes":
        return { bytes: this.#take(this.#held.length), message: undefined };
    }
  }

  #take(count: number): Buffer {
    const taken = this.#held.subarray(0, count);
    this.#held = this.#held.subarray(count);
    return taken;
  }
}

/** The size of the message or record that begins here, with its header. Undefined while that is unknown. */
function sizeOf(bytes: Buffer): number | undefined {
  const isRecord = bytes.readUInt8(0) >= RECORD_TYPE_MIN;
  if (bytes.length < (isRecord ? RECORD_HEADER_BYTES : HEADER_BYTES)) return undefined;
  return isRecord ? RECORD_HEADER_BYTES + bytes.readUInt16BE(3) : HEADER_BYTES + bytes.readUInt32BE(0);
}

function isUpgrade(head: string): boolean {
  return head.startsWith("HTTP/1.1 101 ") || /^GET \S+ HTTP\/1\.1\r\n(?:.*\r\n)*upgrade:/i.test(head);
}

/**
 * The id of the node that sent this first message of a link, which follows its proof. Undefined if it cannot be found.
 */
export function parseSender(message: Buffer): string | undefined {
  const text = message.toString("latin1");
  return /"from":"([a-z0-9-]+)"/.exec(text)?.[1];
}
