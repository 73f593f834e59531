import { Buffer } from 'node:buffer';
import { equalBytes } from '../src/model/base/bytes.js';
import { Frame } from '../src/protocol/frame/frame.js';
import { HOPS_OFFSET } from '../src/protocol/frame/layout.js';

/** So many frames are remembered: by far more than are under way at any moment. */
const MOST = 4096;

/**
 * Opens the frames of a whole world. The same writes come to a thousand peers: they are read once, and all stores hold the
 * same entries. What is opened is what each peer would have made of it, as a frame is known by its bytes.
 */
export class Frames {
  readonly #frames = new Map<string, Frame>();

  /** @throws MalformedMessage */
  readonly open = (message: Uint8Array): Frame => {
    // All but the links that it has crossed.
    const rest = message.subarray(HOPS_OFFSET + 1);
    const key = Buffer.from(rest.buffer, rest.byteOffset, Math.min(64, rest.length)).toString('latin1');
    const known = this.#frames.get(key);
    if (known && equalBytes(known.bytes.subarray(HOPS_OFFSET + 1), rest)) return known;
    const frame = Frame.open(message);
    if (this.#frames.size >= MOST) this.#frames.delete(this.#frames.keys().next().value ?? '');
    this.#frames.set(key, frame);
    return frame;
  };
}
