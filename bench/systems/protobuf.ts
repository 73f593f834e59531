/** The part of the Protocol Buffers encoding that the etcd clients need: varints and byte strings. */
const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** A tag is the field number times this factor, plus the wire type. */
const WIRE_TYPES = 8;
/** Each byte of a varint holds one digit in this base. All bytes but the last have the base added. */
const VARINT_BASE = 128;

/** Encodes a field of fewer than 128 ASCII characters. The text can be an encoded message. */
export function encodeField(number: number, text: string): string {
  if (text.length >= VARINT_BASE) {
    throw new Error(`a field must be shorter than 128 bytes, got ${text.length}`);
  }
  return String.fromCharCode(WIRE_TYPES * number + LENGTH_DELIMITED, text.length) + text;
}

/** Encodes a boolean field that is true. */
export const encodeFlag = (number: number): string => String.fromCharCode(WIRE_TYPES * number + VARINT, 1);

/** Returns every value of a field: a number for a varint, and bytes otherwise. */
export function readFields(message: Buffer, number: number): (number | Buffer)[] {
  let offset = 0;
  const readVarint = (): number => {
    let value = 0;
    for (let scale = 1; ; scale *= VARINT_BASE) {
      const byte = message.readUInt8(offset++);
      value += (byte % VARINT_BASE) * scale;
      if (byte < VARINT_BASE) return value;
    }
  };
  const values: (number | Buffer)[] = [];
  while (offset < message.length) {
    const tag = readVarint();
    const varint = readVarint();
    const isWanted = Math.floor(tag / WIRE_TYPES) === number;
    if (tag % WIRE_TYPES === VARINT) {
      if (isWanted) values.push(varint);
      continue;
    }
    // In a length-delimited field, the varint is the length of the content.
    const end = offset + varint;
    if (isWanted) values.push(message.subarray(offset, end));
    offset = end;
  }
  return values;
}

/** Follows a path of field numbers through nested messages, and returns the byte strings at its end. */
export function readNested(message: Buffer, path: readonly number[]): Buffer[] {
  let messages = [message];
  for (const number of path) messages = messages.flatMap((outer) => readFields(outer, number) as Buffer[]);
  return messages;
}
