/** The part of the Protocol Buffers encoding that the etcd clients need: varints and byte strings. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;

/** Encodes a field of fewer than 128 ASCII characters. The text can be an encoded message. */
export function encodeField(number: number, text: string): string {
  if (text.length >= 128) throw new Error(`a field must be shorter than 128 bytes, got ${text.length}`);
  return String.fromCharCode(8 * number + LENGTH_DELIMITED, text.length) + text;
}

/** Encodes a boolean field that is true. */
export const encodeFlag = (number: number): string => String.fromCharCode(8 * number + VARINT, 1);

/** Returns every value of a field: a number for a varint, and bytes otherwise. */
export function readFields(message: Buffer, number: number): (number | Buffer)[] {
  let offset = 0;
  const readVarint = (): number => {
    for (let value = 0, scale = 1; ; scale *= 128) {
      const byte = message.readUInt8(offset++);
      value += (byte & 127) * scale;
      if (byte < 128) return value;
    }
  };
  const values: (number | Buffer)[] = [];
  while (offset < message.length) {
    const tag = readVarint();
    const varint = readVarint();
    const value = (tag & 7) === VARINT ? varint : message.subarray(offset, (offset += varint));
    if (tag >> 3 === number) values.push(value);
  }
  return values;
}

/** Follows a path of field numbers through nested messages, and returns the byte strings at its end. */
export const readNested = (message: Buffer, path: readonly number[]): Buffer[] =>
  path.reduce(
    (messages, number) => messages.flatMap((outer) => readFields(outer, number) as Buffer[]),
    [message],
  );
