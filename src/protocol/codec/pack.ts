import { Encoder } from '@msgpack/msgpack';
import type { Field } from './fields.js';

const encoder = new Encoder({ useBigInt64: true });

/** One MessagePack array. */
export const packList = (list: readonly unknown[]): Uint8Array => encoder.encode(list.map(widen));

/** Numbers of more than 32 bits as the encoder writes integers: of plain numbers it would make floats. */
function widen(item: unknown): unknown {
  if (typeof item === 'number') return item > 0xffff_ffff ? BigInt(item) : item;
  return Array.isArray(item) ? item.map(widen) : item;
}

/** A value as an array of its own. @param before what stands there before it */
export function pack<T>(field: Field<T>, value: T, ...before: readonly unknown[]): Uint8Array {
  const list = [...before];
  field.write(value, list);
  return packList(list);
}
