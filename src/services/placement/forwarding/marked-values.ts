/** A holder replies with marked stored text. The forwarding peer then decodes it with its caller's codec. */
import { type RawOption, STORED_CODEC, type ValueCodec } from '../../../contract/value-codec.ts';

/** No reply nests its values more deeply. */
const MAX_DEPTH = 6;

export const MARKING_CODEC: ValueCodec = {
  ...STORED_CODEC,
  decode: (text) => ({ $value: text }),
  decodeListed: (text) => ({ $listed: text }),
};

export function decodeMarked(marked: unknown, codec: ValueCodec, options: RawOption, depth = 0): unknown {
  if (typeof marked !== 'object' || marked === null) return marked;
  if (depth > MAX_DEPTH) return null;
  const decode = (item: unknown): unknown => decodeMarked(item, codec, options, depth + 1);
  if (Array.isArray(marked)) return marked.map(decode);
  const decoded: Record<string, unknown> = {};
  for (const [name, field] of Object.entries(marked)) {
    // Assigning this property would let the holder replace the prototype.
    if (name === '__proto__') continue;
    if (name === '$value') return codec.decode(String(field), options);
    if (name === '$listed') {
      const valueFields = codec.decodeListed(String(field), options);
      Object.assign(decoded, valueFields);
    } else {
      decoded[name] = decode(field);
    }
  }
  return decoded;
}
