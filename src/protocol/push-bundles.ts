/*
 * A bundle carries consecutive pushes of one link in one WebSocket frame. The replica never sees a bundle: it
 * sends and receives the single pushes. See "Bundles" in docs/internals/protocol.md.
 */
import { Buffer } from 'node:buffer';
import { FIXED_HEADER_BYTES, FRAME_KIND, readUint32 } from './frame/layout.ts';

/** The first byte of a bundle. No message starts with it. */
const BUNDLE_KIND = 0x02;
const KIND_BYTES = 1;
/** Each push follows its length, as a u32. */
const LENGTH_BYTES = 4;
/** Beyond this size, copying the pushes costs more than another socket write. */
export const MAX_BUNDLE_BYTES = 2 ** 16;

const isPush = (message: Uint8Array): boolean => message[0] === FRAME_KIND;

/** Replaces consecutive pushes with bundles, and keeps the order of all messages. */
export function bundlePushes(messages: readonly Uint8Array[]): Uint8Array[] {
  const groups: { readonly parts: [Uint8Array, ...Uint8Array[]]; bytes: number }[] = [];
  for (const message of messages) {
    const bytes = LENGTH_BYTES + message.length;
    const last = groups.at(-1);
    const hasRoom = last !== undefined && last.bytes + bytes <= MAX_BUNDLE_BYTES;
    if (hasRoom && isPush(last.parts[0]) && isPush(message)) {
      last.parts.push(message);
      last.bytes += bytes;
    } else {
      groups.push({ parts: [message], bytes: KIND_BYTES + bytes });
    }
  }
  return groups.map(({ parts, bytes }) => (parts.length === 1 ? parts[0] : encodeBundle(parts, bytes)));
}

function encodeBundle(pushes: readonly Uint8Array[], bytes: number): Uint8Array {
  const bundle = Buffer.allocUnsafe(bytes);
  bundle[0] = BUNDLE_KIND;
  let at = KIND_BYTES;
  for (const push of pushes) {
    bundle.writeUInt32LE(push.length, at);
    bundle.set(push, at + LENGTH_BYTES);
    at += LENGTH_BYTES + push.length;
  }
  return bundle;
}

/**
 * Returns the messages in a WebSocket frame. An invalid bundle counts as one message, which `decodeMessage`
 * rejects as malformed.
 */
export function splitBundle(bytes: Uint8Array): Uint8Array[] {
  if (bytes[0] !== BUNDLE_KIND || bytes.length > MAX_BUNDLE_BYTES) return [bytes];
  const pushes: Uint8Array[] = [];
  let at = KIND_BYTES;
  do {
    const start = at + LENGTH_BYTES;
    if (start > bytes.length) return [bytes];
    at = start + readUint32(bytes, at);
    if (at > bytes.length) return [bytes];
    const push = bytes.subarray(start, at);
    // The minimum length limits the number of messages in a bundle.
    if (!isPush(push) || push.length <= FIXED_HEADER_BYTES) return [bytes];
    pushes.push(push);
  } while (at < bytes.length);
  return pushes;
}
