/**
 * The part of the Protocol Buffers encoding that the etcd clients need: varints and byte strings. An encoded
 * message is a string with one character for each byte.
 */
const VARINT = 0;
const LENGTH_DELIMITED = 2;
/** A tag is the field number times this factor, plus the wire type. */
const WIRE_TYPES = 8;
/** Each byte of a varint holds one digit in this base. All bytes but the last have the base added. */
const VARINT_BASE = 128;

function encodeVarint(value: number): string {
  if (value < VARINT_BASE) return String.fromCharCode(value);
  const lowest = String.fromCharCode(VARINT_BASE + (value % VARINT_BASE));
  return lowest + encodeVarint(Math.floor(value / VARINT_BASE));
}

/** Encodes a field of ASCII text, or of an encoded message. */
export const encodeField = (number: number, text: string): string =>
  encodeVarint(WIRE_TYPES * number + LENGTH_DELIMITED) + encodeVarint(text.length) + text;

/** Encodes a field with an integer that is not negative. */
export const encodeInteger = (number: number, value: number): string =>
  encodeVarint(WIRE_TYPES * number + VARINT) + encodeVarint(value);

/** Encodes a boolean field that is true. */
export const encodeFlag = (number: number): string => encodeInteger(number, 1);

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
