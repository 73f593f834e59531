/** The one place where the bytes of a user's file become text. A byte order mark names the encoding. */
import { TextDecoder } from 'node:util';
import { getBOMEncoding } from '@exodus/bytes/encoding-lite.js';

/** How many bytes `createDecoder` needs to see. */
export const MAX_BYTE_ORDER_MARK_BYTES = 3;

type DecoderOptions = NonNullable<ConstructorParameters<typeof TextDecoder>[1]>;

/**
 * @param head the first bytes of the input
 * @param label the encoding of input without a byte order mark
 * @throws RangeError for an unknown label
 */
export const createDecoder = (head: Uint8Array, options: DecoderOptions, label = 'utf-8'): TextDecoder =>
  new TextDecoder(getBOMEncoding(head) ?? label, options);

/** Returns the text without its byte order mark. @throws TypeError if the bytes are invalid */
export const decodeText = (bytes: Uint8Array): string => createDecoder(bytes, { fatal: true }).decode(bytes);

/** Like `decodeText`, but invalid bytes become U+FFFD. A secret, or a comment in a PEM file, may have any bytes. */
export const decodeLeniently = (bytes: Uint8Array): string => createDecoder(bytes, {}).decode(bytes);
