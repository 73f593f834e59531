import { AbstractIterator, AbstractLevel } from 'abstract-level';
import type { AbstractDatabaseOptions, AbstractIteratorOptions } from 'abstract-level';
import { checkOptionNames } from '../contract/key-value-validation.ts';
import { createOldVersionError } from '../plumbing/optional-packages.ts';
import type { KeyChange } from '../contract/types/options.ts';
import { invalidArgument, toRumeurError } from '../model/base/errors.ts';
import type { BucketSource, StoreOptions } from './arguments.ts';
import { createWarner } from './create-warner.ts';
import { StoreBucket } from './stores/store-bucket.ts';

type Bytes = Uint8Array;
type Rows = AsyncGenerator<[key: Bytes, value: Bytes | undefined], undefined>;
/** The range to read or clear. A negative limit means no limit. */
type Range = AbstractIteratorOptions<Bytes, Bytes> & { readonly limit: number };

/**
 * An abstract-level database. It stores its data in the keys of a bucket that start with `prefix`.
 *
 * ```ts
 * const users = new RumeurLevel(db, 'users/', { valueEncoding: 'json' });
 * ```
 */
export class RumeurLevel<K = string, V = string> extends AbstractLevel<Bytes, K, V> {
  readonly #bucket: StoreBucket<Bytes>;
  readonly #prefix: string;

  /** @throws `ARGUMENT_INVALID`; `CONFIG_INVALID` for abstract-level 1 */
  constructor(
    source: BucketSource,
    prefix: string,
    options: AbstractDatabaseOptions<K, V> & StoreOptions = {},
  ) {
    // Only version 1 has this method. It passes callbacks to a store, so no call would ever end.
    if ('nextTick' in AbstractLevel.prototype) throw createOldVersionError('abstract-level', '2');
    // With an empty prefix, `clear` would delete the keys of other adapters.
    if (typeof prefix !== 'string' || prefix === '') {
      throw invalidArgument(
        'the prefix must be a string that is not empty',
        "pass a prefix such as 'users/'",
      );
    }
    warnOfUnknownOptions(options);
    super({ encodings: { view: true }, has: true, seek: true, implicitSnapshots: false }, options);
    this.#bucket = new StoreBucket(source, options.bucket);
    this.#prefix = prefix;
  }

  _get(key: Bytes) {
    return this.#bucket.get(this.#encodeKey(key));
  }

  _getMany(keys: Bytes[]) {
    const encoded = keys.map((key) => this.#encodeKey(key));
    return this.#bucket.getMany(encoded);
  }

  _has(key: Bytes) {
    return this.#bucket.has(this.#encodeKey(key));
  }

  async _hasMany(keys: Bytes[]) {
    const values = await this._getMany(keys);
    return values.map((value) => value !== undefined);
  }

  async _put(key: Bytes, value: Bytes) {
    await this.#bucket.set(this.#encodeKey(key), value);
  }

  async _del(key: Bytes) {
    await this.#bucket.delete(this.#encodeKey(key));
  }

  async _batch(operations: { type: 'put' | 'del'; key: Bytes; value: Bytes }[]) {
    const changes = operations.map((operation): KeyChange<Bytes> => {
      const key = this.#encodeKey(operation.key);
      return operation.type === 'put' ? { key, value: operation.value } : { key, deleted: true };
    });
    await this.#bucket.batch(changes);
  }

  async _clear(range: Range) {
    if (range.limit === 0) return;
    const isUnlimited = range.limit < 0;
    if (isUnlimited) {
      await this.#bucket.clear(this.#toKeyRange(range));
      return;
    }
    for await (const [key] of this.#rows({ ...range, values: false })) await this._del(key);
  }

  _iterator(range: Range) {
    return new RumeurIterator(this, range, (target) => this.#rows(range, target));
  }

  /** @param target the key to seek to; nothing is yielded if it is outside the range */
  async *#rows(range: Range, target?: Bytes): Rows {
    const { reverse, limit, values } = range;
    const keyRange = this.#toKeyRange(range);
    if (target) {
      const key = this.#encodeKey(target);
      if (keyRange.from !== undefined && key < keyRange.from) return;
      if (keyRange.to !== undefined && key >= keyRange.to) return;
      if (reverse) keyRange.to = after(key);
      else keyRange.from = key;
    }
    const options = { ...keyRange, reverse, limit: limit < 0 ? undefined : limit };
    const bucket = await this.#bucket.open();
    if (values === false) {
      for await (const key of bucket.keys(options)) yield [this.#decodeKey(key), undefined];
    } else {
      for await (const { key, value } of bucket.entries(options)) yield [this.#decodeKey(key), value];
    }
  }

  /** In the result, `from` is inclusive and `to` is exclusive. */
  #toKeyRange({ gte, gt, lte, lt }: Range) {
    let from: string | undefined;
    if (gte) from = this.#encodeKey(gte);
    else if (gt) from = after(this.#encodeKey(gt));

    let to: string | undefined;
    if (lte) to = after(this.#encodeKey(lte));
    else if (lt) to = this.#encodeKey(lt);

    return { prefix: this.#prefix, from, to };
  }

  /**
   * Converts a Level key (bytes) to a Rumeur key (text). Latin-1 maps each byte to one character, which
   * preserves the sort order.
   */
  #encodeKey(key: Bytes) {
    return this.#prefix + Buffer.from(key).toString('latin1');
  }

  #decodeKey(key: string): Bytes {
    return Buffer.from(key.slice(this.#prefix.length), 'latin1');
  }
}

const warn = createWarner('RumeurLevel');

/** Does not throw, because abstract-level lets an application pass options of its own to its hooks. */
function warnOfUnknownOptions(options: object): void {
  try {
    checkOptionNames(options, ['bucket', 'keyEncoding', 'valueEncoding']);
  } catch (thrown) {
    warn(toRumeurError(thrown));
  }
}

/** Returns the smallest key that is greater than `key`. */
const after = (key: string) => `${key}\0`;

class RumeurIterator extends AbstractIterator<unknown, Bytes, Bytes> {
  readonly #read: (target?: Bytes) => Rows;
  #rows: Rows;

  constructor(db: unknown, range: Range, read: (target?: Bytes) => Rows) {
    super(db, range);
    this.#read = read;
    this.#rows = read();
  }

  async _next() {
    return (await this.#rows.next()).value;
  }

  _seek(target: Bytes) {
    this.#rows = this.#read(target);
  }
}
