/*
 * A bundle carries consecutive messages of one link in one WebSocket frame. The replica never sees a bundle: it
 * sends and receives the single messages. See "Bundles" in docs/internals/protocol.md.
 */
import { Buffer } from 'node:buffer';
import { FRAME_KIND, readUint32 } from './frame/layout.ts';

/** The first byte of a bundle. No message starts with it. */
const BUNDLE_KIND = 0x02;
const KIND_BYTES = 1;
/** Each message follows its length, as a u32. */
const LENGTH_BYTES = 4;
/** Beyond this size, copying the messages costs more than another socket write. */
export const MAX_BUNDLE_BYTES = 2 ** 16;
const MAX_BUNDLE_MESSAGES = 1024;
/** Before this protocol, a bundle has only pushes. */
const MIXED_BUNDLES_PROTOCOL = 19;

const isPush = (message: Uint8Array): boolean => message[0] === FRAME_KIND;

/**
 * Replaces consecutive messages with bundles, and keeps the order of all messages.
 * @param protocol the highest protocol of the receiver, once its `hello` has arrived
 */
export function bundleMessages(messages: readonly Uint8Array[], protocol = 0): Uint8Array[] {
  const mayBundle = (message: Uint8Array): boolean => protocol >= MIXED_BUNDLES_PROTOCOL || isPush(message);
  const groups: { readonly parts: [Uint8Array, ...Uint8Array[]]; bytes: number }[] = [];
  for (const message of messages) {
    const bytes = LENGTH_BYTES + message.length;
    const last = groups.at(-1);
    const hasRoom =
      last !== undefined && last.bytes + bytes <= MAX_BUNDLE_BYTES && last.parts.length < MAX_BUNDLE_MESSAGES;
    if (hasRoom && mayBundle(last.parts[0]) && mayBundle(message)) {
      last.parts.push(message);
      last.bytes += bytes;
    } else {
      groups.push({ parts: [message], bytes: KIND_BYTES + bytes });
    }
  }
  return groups.map(({ parts, bytes }) => (parts.length === 1 ? parts[0] : encodeBundle(parts, bytes)));
}

function encodeBundle(messages: readonly Uint8Array[], bytes: number): Uint8Array {
  const bundle = Buffer.allocUnsafe(bytes);
  bundle[0] = BUNDLE_KIND;
  let at = KIND_BYTES;
  for (const message of messages) {
    bundle.writeUInt32LE(message.length, at);
    bundle.set(message, at + LENGTH_BYTES);
    at += LENGTH_BYTES + message.length;
  }
  return bundle;
}

/**
 * Returns the messages in a WebSocket frame. An invalid bundle counts as one message, which `decodeMessage`
 * rejects as malformed.
 */
export function splitBundle(bytes: Uint8Array): Uint8Array[] {
  if (bytes[0] !== BUNDLE_KIND || bytes.length > MAX_BUNDLE_BYTES) return [bytes];
  const messages: Uint8Array[] = [];
  let at = KIND_BYTES;
  do {
    const start = at + LENGTH_BYTES;
    if (start > bytes.length || messages.length === MAX_BUNDLE_MESSAGES) return [bytes];
    at = start + readUint32(bytes, at);
    if (at === start || at > bytes.length) return [bytes];
    if (bytes[start] === BUNDLE_KIND) return [bytes];
    messages.push(bytes.subarray(start, at));
  } while (at < bytes.length);
  return messages;
}
