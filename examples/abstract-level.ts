import { AbstractIterator, AbstractLevel } from 'abstract-level';
import type { AbstractDatabaseOptions, AbstractIteratorOptions } from 'abstract-level';
import type { Bucket } from 'rumeur';

type Bytes = Uint8Array;
type Rows = AsyncGenerator<[key: Bytes, value: Bytes | undefined], undefined>;
/** What is read or cleared; a limit below 0 is none. */
type Range = AbstractIteratorOptions<Bytes, Bytes> & { readonly limit: number };

/**
 * The keys of a bucket that begin with a prefix, as a Level database:
 *
 * ```ts
 * const users = new RumeurLevel(peer.bucket('default'), 'users/', { valueEncoding: 'json' });
 * ```
 */
export class RumeurLevel<K = string, V = string> extends AbstractLevel<Bytes, K, V> {
  readonly #bucket: Bucket<Bytes>;
  readonly #prefix: string;

  constructor(bucket: Bucket<Bytes>, prefix: string, options?: AbstractDatabaseOptions<K, V>) {
    super({ encodings: { view: true }, has: true, seek: true, implicitSnapshots: false }, options);
    this.#bucket = bucket;
    this.#prefix = prefix;
  }

  _get(key: Bytes) {
    return this.#bucket.get(this.#keyOf(key));
  }

  _getMany(keys: Bytes[]) {
    return this.#bucket.getMany(keys.map((key) => this.#keyOf(key)));
  }

  _has(key: Bytes) {
    return this.#bucket.has(this.#keyOf(key));
  }

  _hasMany(keys: Bytes[]) {
    return Promise.all(keys.map((key) => this._has(key)));
  }

  async _put(key: Bytes, value: Bytes) {
    await this.#bucket.set(this.#keyOf(key), value);
  }

  async _del(key: Bytes) {
    await this.#bucket.delete(this.#keyOf(key));
  }

  async _batch(operations: { type: 'put' | 'del'; key: Bytes; value: Bytes }[]) {
    await this.#bucket.batch(
      operations.map(({ type, key, value }) =>
        type === 'put' ? { key: this.#keyOf(key), value } : { key: this.#keyOf(key), deleted: true },
      ),
    );
  }

  async _clear(range: Range) {
    if (range.limit < 0) await this.#bucket.clear({ ...this.#spanOf(range), all: this.#prefix === '' });
    if (range.limit > 0)
      for await (const [key] of this.#rows({ ...range, values: false })) await this._del(key);
  }

  _iterator(range: Range) {
    return new RumeurIterator(this, range, (target) => this.#rows(range, target));
  }

  /** @param target where to begin, if that is in the range: else there is nothing */
  async *#rows(range: Range, target?: Bytes): Rows {
    const { reverse, limit, values } = range;
    const span = this.#spanOf(range);
    if (target) {
      const key = this.#keyOf(target);
      if (key < (span.from ?? '') || (span.to !== undefined && key >= span.to)) return;
      if (reverse) span.to = after(key);
      else span.from = key;
    }
    const asked = { ...span, reverse, limit: limit < 0 ? undefined : limit };
    if (values === false)
      for await (const key of this.#bucket.keys(asked)) yield [this.#bytesOf(key), undefined];
    else for await (const { key, value } of this.#bucket.entries(asked)) yield [this.#bytesOf(key), value];
  }

  #spanOf({ gte, gt, lte, lt }: Range) {
    return {
      prefix: this.#prefix,
      from: gte ? this.#keyOf(gte) : gt && after(this.#keyOf(gt)),
      to: lte ? after(this.#keyOf(lte)) : lt && this.#keyOf(lt),
    };
  }

  /** Keys of Rumeur are text, those of Level any bytes: each becomes the character of its number, which keeps their order. */
  #keyOf(key: Bytes) {
    return this.#prefix + Buffer.from(key).toString('latin1');
  }

  #bytesOf(key: string): Bytes {
    return Buffer.from(key.slice(this.#prefix.length), 'latin1');
  }
}

/** The next possible key. */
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
