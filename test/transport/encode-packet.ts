import { encodeFrame, type FrameContent } from "../../src/transport/codec.ts";
import { FRAME_HEADER_BYTES } from "../../src/transport/frame.ts";

/** Encodes `content` as a frame payload, without the frame header. */
export function encodePacket(content: FrameContent): Uint8Array {
  return encodeFrame(content).subarray(FRAME_HEADER_BYTES);
}
