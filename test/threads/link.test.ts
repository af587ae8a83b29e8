import { MessageChannel } from "node:worker_threads";
import { expect, it, onTestFinished } from "vitest";
import { Link } from "../../src/threads/index.ts";

interface Ours {
  readonly half: (number: number) => number;
  readonly later: (text: string) => Promise<string>;
  readonly fail: (cause?: "uncopied") => Promise<never>;
  readonly note: (text: string) => void;
}

interface Ends {
  readonly here: Link<Ours>;
  readonly notes: string[];
  /** The number of messages that the other side has got. */
  readonly messages: () => number;
}

function linked(): Ends {
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const [here, there] = [
    new Link<Ours>(port1, setImmediate),
    new Link<Record<never, never>>(port2, setImmediate),
  ];
  const notes: string[] = [];
  let messages = 0;
  port2.on("message", () => {
    messages += 1;
  });
  here.serve({});
  there.serve<Ours>({
    half: (number) => number / 2,
    later: async (text) => `${text} later`,
    fail: async (cause) => {
      throw new RangeError("too far", cause && { cause: () => cause });
    },
    note: (text) => void notes.push(text),
  });
  return { here, notes, messages: () => messages };
}

it("a call to another thread resolves with the handler's result, whether the handler is sync or async", async () => {
  const { here } = linked();
  expect(
    await Promise.all([here.call("half", 8), here.call("later", "see you"), here.call("half", 3)]),
  ).toEqual([4, "see you later", 1.5]);
});

it("calls and notifications to another thread in one event-loop turn are sent as one message, in order", async () => {
  const { here, notes, messages } = linked();
  for (let note = 0; note < 100; note++) here.notify("note", String(note));
  await here.call("half", 1);
  expect(notes).toEqual(Array.from({ length: 100 }, (_, note) => String(note)));
  expect(messages()).toBe(1);
  await here.call("half", 1);
  expect(messages()).toBe(2);
});

it("a call to another thread rejects with the error that the handler there throws", async () => {
  const { here } = linked();
  await expect(here.call("fail")).rejects.toThrow("too far");
});

it("a call to another thread rejects with the handler's error even if the error's cause cannot be cloned", async () => {
  const { here } = linked();
  await expect(here.call("fail", "uncopied")).rejects.toThrow("too far");
  expect(await here.call("half", 4)).toBe(2);
});

it("pending calls are rejected when the link to the other thread fails", async () => {
  const { here } = linked();
  const waiting = here.call("half", 1);
  here.fail(new Error("it is gone"));
  await expect(waiting).rejects.toThrow("it is gone");
});

it("another thread's late reply to an already rejected call is ignored, and the next call gets its own result", async () => {
  const { here } = linked();
  const rejected = here.call("half", 1);
  here.fail(new Error("given up"));
  await expect(rejected).rejects.toThrow("given up");
  expect(await here.call("half", 4)).toBe(2);
});

it("callWithTransfer moves a buffer to the other thread instead of copying it, which leaves the sender's buffer empty", async () => {
  const { here } = linked();
  const buffer = new ArrayBuffer(8);
  await here.callWithTransfer("half", [1], [buffer]);
  expect(buffer.byteLength).toBe(0);
  expect(await here.proxy(["half"]).half(4)).toBe(2);
});
