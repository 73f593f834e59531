import { Buffer } from 'node:buffer';
import { MAX_TEXT_BYTES, MAX_ELEMENTS, MAX_VALUE_BYTES } from '../limits.ts';
import { MAX_UINT32 } from './encoding-bounds.ts';
import {
  type BucketName,
  isId,
  type WriterId,
  type PeerId,
  type PeerSessionId,
  MAX_KEY_BYTES,
} from '../../model/base/ids.ts';
import {
  type Intervals,
  highest,
  isIntervals,
  isPrefix,
  toSmallInteger,
  trim,
  upTo,
} from '../../model/base/intervals.ts';
import { COPY_STATES, type CopyState } from '../../model/placement/copy-state.ts';
import { isStoredName } from '../../model/placement/stored-names.ts';
import { type Stamp, STAMP_ZERO } from '../../model/timestamp.ts';
import { internId } from '../../model/base/intern-id.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';

/**
 * Thrown for a message that violates the protocol. The receiver closes the link, and gives the error message
 * as the reason.
 */
export class MalformedMessage extends Error {
  constructor(label: string) {
    super(label);
    this.name = 'MalformedMessage';
  }
}

/** Control characters and line breaks, which could forge log lines or control a terminal. */
const UNPRINTABLE = /[\p{Cc}\u2028\u2029]/gu;

const isPrintable = (text: string): boolean => text.search(UNPRINTABLE) < 0;

/** Converts text to one printable line, and truncates it to `MAX_TEXT_BYTES`. */
function clipText(long: string): string {
  const text = long.toWellFormed().replace(UNPRINTABLE, ' ');
  if (Buffer.byteLength(text) <= MAX_TEXT_BYTES) return text;
  const clipped = Buffer.from(text).toString('utf8', 0, MAX_TEXT_BYTES);
  // A character that was cut in two decodes as U+FFFD.
  return clipped.replace(/\ufffd+$/, '');
}

/**
 * Reads the elements of a received list in order. Extra elements are ignored, so that later protocol versions
 * can add fields.
 */
export class FieldReader {
  readonly #list: readonly unknown[];
  #at = 0;

  constructor(value: unknown) {
    if (!Array.isArray(value)) throw new MalformedMessage('expected a list');
    this.#list = value;
  }

  get hasMore(): boolean {
    return this.#at < this.#list.length;
  }

  next(): unknown {
    if (!this.hasMore) throw new MalformedMessage('a field is missing');
    return this.#list[this.#at++];
  }

  /** Skips the next element if it is nil, and returns whether it did. */
  skipNil(): boolean {
    if (this.#list[this.#at] !== null) return false;
    this.#at++;
    return true;
  }
}

/** Encodes and decodes one field of a message. A field occupies one or more elements of a list. */
export interface Field<T> {
  write(value: T, to: unknown[]): void;
  /** @throws MalformedMessage */
  read(from: FieldReader): T;
}

/**
 * A field with one element.
 * @param parse validates the element and converts it to the value
 */
const scalar = <T>(parse: (element: unknown) => T): Field<T> => ({
  write: (value, to) => to.push(value),
  read: (from) => parse(from.next()),
});

/** A field with one element that needs no conversion. */
const plain = <T>(label: string, isValid: (element: unknown) => boolean): Field<T> =>
  scalar((element) => {
    if (!isValid(element)) throw new MalformedMessage(label);
    return element as T;
  });

/** Wraps a field so that each decoded value is validated by `check`. */
export const checked = <T>(field: Field<T>, check: (value: T) => void): Field<T> => ({
  write: (value, to) => field.write(value, to),
  read(from) {
    const value = field.read(from);
    check(value);
    return value;
  },
});

function parseUint(element: unknown): number {
  const number = typeof element === 'bigint' ? Number(element) : element;
  if (!Number.isSafeInteger(number) || (number as number) < 0) {
    throw new MalformedMessage('expected an unsigned integer');
  }
  return number as number;
}

/** An unsigned integer up to 2^53 - 1. */
export const uint = scalar(parseUint);

/** An unsigned integer of 32 bits. */
export const uint32 = checked(uint, (number) => {
  if (number > MAX_UINT32) throw new MalformedMessage('expected a 32-bit integer');
});

export const seq = checked(uint, (number) => {
  if (number === 0) throw new MalformedMessage('sequence number must not be zero');
});

export const stamp = scalar((element): Stamp => {
  if (typeof element === 'bigint' && element >= 0n) return element as Stamp;
  if (typeof element === 'number' && Number.isSafeInteger(element) && element >= 0) {
    return BigInt(element) as Stamp;
  }
  throw new MalformedMessage('expected a stamp');
});

/** A timestamp that is usually zero. Zero is encoded in one byte instead of nine. */
export const compactStamp: Field<Stamp> = {
  write: (value, to) => to.push(value === STAMP_ZERO ? 0 : value),
  read: (from) => stamp.read(from),
};

export const flag = plain<boolean>('expected a boolean', (element) => typeof element === 'boolean');
export const bytes = plain<Uint8Array>('expected bytes', (element) => element instanceof Uint8Array);
export const hash = checked(bytes, ({ length }) => {
  if (length !== 16) throw new MalformedMessage('expected a hash of 16 bytes');
});

export const bucket = plain<BucketName>('invalid bucket name', isStoredName);
export const copyState = plain<CopyState>('invalid copy state', (element) =>
  COPY_STATES.includes(element as CopyState),
);
export const ackLevel = plain<'applied' | 'flushed'>(
  'invalid ack level',
  (element) => element === 'applied' || element === 'flushed',
);
export const peer = plain<PeerId>('invalid id', isId);
export const session = plain<PeerSessionId>('invalid id', isId);
export const writerId = plain<WriterId>('invalid id', isId);

export const key = plain<string>('invalid key', (element) => {
  if (typeof element !== 'string' || element.length === 0) return false;
  return Buffer.byteLength(element) <= MAX_KEY_BYTES && element.isWellFormed();
});

/** A stored value. The consumer checks that it is valid JSON. */
export const content = plain<string>(
  'expected a value',
  (element) => typeof element === 'string' && Buffer.byteLength(element) <= MAX_VALUE_BYTES,
);

const shortText = plain<string>(
  'expected a short string',
  (element) => typeof element === 'string' && Buffer.byteLength(element) <= MAX_TEXT_BYTES,
);

/** One printable line, such as a name, URL or code. */
export const text = checked(shortText, (value) => {
  if (!isPrintable(value)) throw new MalformedMessage('string contains control characters');
});

/** A human-readable message. Unprintable characters are replaced with spaces. */
export const reason: Field<string> = {
  write: (value, to) => to.push(clipText(value)),
  read: (from) => clipText(shortText.read(from)),
};

/** Encodes `null` as nil. */
export const orNull = <T>(field: Field<T>): Field<T | null> => ({
  write(value, to) {
    if (value === null) to.push(null);
    else field.write(value, to);
  },
  read: (from) => (from.skipNil() ? null : field.read(from)),
});

/**
 * An optional field at the end of a message. An absent value is omitted, or is nil if another field follows.
 * A later protocol version can therefore append a field to any message.
 */
export const orElse = <T, E>(field: Field<T>, otherwise: E): Field<T | E> => ({
  write(value, to) {
    if (value === undefined) to.push(undefined);
    else field.write(value as T, to);
  },
  read(from) {
    if (!from.hasMore || from.skipNil()) return otherwise;
    return field.read(from);
  },
});

/** Removes the absent optional fields from the end of a list. MessagePack encodes the others as nil. */
export function trimAbsent(list: unknown[]): unknown[] {
  while (list.length > 0 && list.at(-1) === undefined) list.pop();
  return list;
}

/**
 * Appends optional fields, in the order of `properties`. If the sender omits one, the decoded object does not
 * have that property.
 */
export const withOptional = <T extends object, O extends object>(
  fields: Field<T>,
  properties: { readonly [K in keyof O]: Field<O[K]> },
): Field<T & Readonly<Partial<O>>> => {
  const optional = Object.entries<Field<unknown>>(properties).map(
    ([name, field]) => [name, orElse(field, undefined)] as const,
  );
  return {
    write(value, to) {
      fields.write(value, to);
      for (const [name, field] of optional) field.write(value[name as keyof O], to);
    },
    read(from) {
      let value = fields.read(from);
      for (const [name, field] of optional) {
        const found = field.read(from);
        if (found !== undefined) value = { ...value, [name]: found };
      }
      return value as T & Partial<O>;
    },
  };
};

/** Encodes the properties of an object as consecutive elements, in the order of `properties`. */
export function record<T extends object>(properties: {
  // Each property of `T` needs a field, even an optional one.
  readonly [K in keyof T]-?: Field<T[K]>;
}): Field<Readonly<T>> {
  const fields = Object.entries(properties) as [keyof T, Field<T[keyof T]>][];
  return {
    write(value, to) {
      for (const [name, field] of fields) field.write(value[name], to);
    },
    read(from) {
      const value: Partial<T> = {};
      for (const [name, field] of fields) value[name] = field.read(from);
      return value as T;
    },
  };
}

export const pair = <A, B>(first: Field<A>, second: Field<B>): Field<readonly [A, B]> => ({
  write([a, b], to) {
    first.write(a, to);
    second.write(b, to);
  },
  read: (from) => [first.read(from), second.read(from)],
});

/** Wraps a field in a nested list. */
export const inList = <T>(field: Field<T>): Field<T> => ({
  write(value, to) {
    const list: unknown[] = [];
    field.write(value, list);
    to.push(trimAbsent(list));
  },
  read: (from) => field.read(new FieldReader(from.next())),
});

/** A nested list of at most `max` items. */
export const listOf = <T>(item: Field<T>, max: number): Field<readonly T[]> =>
  inList({
    write(items, to) {
      for (const value of items) item.write(value, to);
    },
    read(from) {
      const items: T[] = [];
      while (from.hasMore) {
        if (items.length === max) throw new MalformedMessage('list is too long');
        items.push(item.read(from));
      }
      return items;
    },
  });

/**
 * A list whose items must have unique names. Duplicates are rejected, because they would let one small
 * request trigger many large responses.
 * @param label describes an item in the error message
 */
export const uniqueList = <T>(
  item: Field<T>,
  max: number,
  label: string,
  getName: (item: T) => string,
): Field<readonly T[]> => checked(listOf(item, max), (items) => checkUnique(items.map(getName), label));

/** @throws MalformedMessage if a name occurs twice */
export function checkUnique(names: readonly string[], label: string): void {
  if (new Set(names).size < names.length) throw new MalformedMessage(`${label} is listed twice`);
}

/** Ascending numbers. To save space, each number is encoded as the difference from the previous number. */
const deltaEncoded = (max: number): Field<readonly number[]> => {
  const steps = listOf(uint, max);
  return {
    write(numbers, to) {
      const differences = numbers.map((number, i) => number - (numbers[i - 1] ?? 0));
      steps.write(differences, to);
    },
    read(from) {
      let last = 0;
      return steps.read(from).map((step) => {
        last += step;
        return last;
      });
    },
  };
};

/** Strictly ascending indexes into a list of at most `max` items. */
export const indexList = (max: number): Field<readonly number[]> =>
  checked(deltaEncoded(max), (numbers) => {
    const isAscending = numbers.every((number, i) => i === 0 || number > (numbers[i - 1] as number));
    const highest = numbers.at(-1) ?? 0;
    if (!isAscending || highest >= max) throw new MalformedMessage('invalid list of indexes');
  });

/** Encodes a set of intervals as `[lo, length - 1, gap, length - 1, ...]`. */
const encodeIntervals = (set: Intervals): number[] =>
  set.map((bound, i) => (i === 0 ? bound : bound - (set[i - 1] as number)));

function decodeIntervals(steps: unknown): Intervals {
  // The decoder returns a `number` only for an unsigned integer of up to 32 bits.
  if (typeof steps === 'number' && steps > 0) return upTo(steps);
  if (!Array.isArray(steps)) throw new MalformedMessage('expected a list');
  let bound = 0;
  // `map` would return another kind of array, which makes V8 discard the optimised code of every vector method.
  const set: number[] = [];
  for (const step of steps) {
    bound += parseUint(step);
    set.push(toSmallInteger(bound));
  }
  if (!isIntervals(set)) throw new MalformedMessage('invalid list of intervals');
  return trim(set);
}

/**
 * A version vector, encoded as `[writer id, intervals, writer id, intervals, ...]`. A large vector abbreviates
 * the set from 1 to n as n, because the nested lists would take most of the time.
 */
export const vectorField = (idField: Field<WriterId>): Field<VersionVector> =>
  inList({
    write(value, to) {
      value.forEach((set, id) => {
        idField.write(id, to);
        const isAbbreviated = value.isLarge && isPrefix(set) && highest(set) <= MAX_UINT32;
        to.push(isAbbreviated ? highest(set) : encodeIntervals(set));
      });
    },
    read(from) {
      const value = new VersionVector();
      while (from.hasMore) {
        const sizeBefore = value.size;
        const id = internId(idField.read(from));
        value.addAll(id, decodeIntervals(from.next()));
        // The row is empty, or its writer id is listed twice.
        if (value.size === sizeBefore) throw new MalformedMessage('invalid version vector');
      }
      return value;
    },
  });

export const vector = vectorField(writerId);

const WRITER_IDS = listOf(writerId, MAX_ELEMENTS);

/** Encodes a writer id as its index in `table`. If the id is not in `table` yet, the encoder appends it. */
function writerIdIndex(table: WriterId[]): Field<WriterId> {
  let indexes: Map<WriterId, number> | undefined;
  return {
    write(id, to) {
      indexes ??= new Map(table.map((listed, at) => [listed, at]));
      let index = indexes.get(id);
      if (index === undefined) {
        index = table.length;
        table.push(id);
        indexes.set(id, index);
      }
      to.push(index);
    },
    read(from) {
      const id = table[uint.read(from)];
      if (id === undefined) throw new MalformedMessage('writer id index is out of range');
      return id;
    },
  };
}

/**
 * Encodes a table of distinct writer ids, followed by a field that refers to them by index.
 * @param first writer ids that both peers already know. They get the lowest indexes and are not sent.
 */
export const withWriterIds = <T>(
  createField: (idField: Field<WriterId>) => Field<T>,
  first: readonly WriterId[] = [],
): Field<T> => ({
  write(value, to) {
    const table: WriterId[] = [...first];
    const rest: unknown[] = [];
    const field = createField(writerIdIndex(table));
    // Writing the value fills the table, which must precede it in the message.
    field.write(value, rest);
    to.push(table.slice(first.length), ...rest);
  },
  read(from) {
    const table = [...first, ...WRITER_IDS.read(from).map(internId)];
    checkUnique(table, 'a writer id');
    const field = createField(writerIdIndex(table));
    return field.read(from);
  },
});
