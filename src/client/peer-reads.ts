import { signalIn } from './abort.js';
import type { Gate } from './call-guard.js';
import { type AsyncStream, itemsOf } from './async-stream.js';
import { readWithConsistency } from '../services/consensus/linearizable-read.js';
import { membersIn, rowsIn } from './paging.js';
import { bucketOf, NO_OPTIONS, READ_OPTIONS } from './peer-input.js';
import type { ReadOptions, Json, KeyValue, ScanOptions } from '../contract/types/options.js';
import type { Reads, Row } from '../contract/types/rows.js';
import { checkKey, decodeValue } from '../contract/values.js';

/** The calls that read keys: of a `Peer`, and of a snapshot of it. */
export class PeerReads {
  readonly #service: Reads;
  readonly #gate: Gate;

  protected constructor(service: Reads, gate: Gate) {
    this.#service = service;
    this.#gate = gate;
  }

  /**
   * The value under a key, `undefined` when there is none; `T` is what the caller expects, nothing checks it. Of values
   * side by side the greatest, of a counter its sum, of a set the array of its members.
   * @throws `KEY_EMPTY`, `KEY_INVALID`, `KEY_TOO_LONG`, `BUCKET_UNKNOWN`, `DISK_FAILED`, `CATCHING_UP`; of sets `VALUE_TOO_LARGE` (read it with `smembers`), `OVERLOADED`
   */
  get<T = Json>(key: string, options: ReadOptions = NO_OPTIONS): Promise<T | undefined> {
    return this.#gate.attempt(options, async () => {
      checkKey(key);
      const bucket = bucketOf(options, READ_OPTIONS);
      const text = await readWithConsistency(this.#service, options, () => this.#service.read(bucket, key));
      return decoded(text) as T | undefined;
    });
  }

  /** A value with the version and timestamp of the write that it came from, `undefined` when there is none. Errors as `get`. */
  entry<T = Json>(key: string, options: ReadOptions = NO_OPTIONS): Promise<KeyValue<T> | undefined> {
    return this.#gate.attempt(options, async () => {
      checkKey(key);
      const bucket = bucketOf(options, READ_OPTIONS);
      const row = await readWithConsistency(this.#service, options, () => this.#service.entry(bucket, key));
      return row && shown<T>(row);
    });
  }

  /** Whether there is a value under a key. Errors as `get`. */
  async has(key: string, options: ReadOptions = NO_OPTIONS): Promise<boolean> {
    return (await this.entry(key, options)) !== undefined;
  }

  /** The values under several keys at one moment, in their order, `undefined` for each that has none. Errors as `get`. */
  getMany<T = Json>(keys: Iterable<string>, options: ReadOptions = NO_OPTIONS): Promise<(T | undefined)[]> {
    return this.#gate.attempt(options, async () => {
      const [all, bucket] = [[...keys], bucketOf(options, READ_OPTIONS)];
      for (const key of all) checkKey(key);
      const texts = await readWithConsistency(this.#service, options, () =>
        this.#service.readMany(bucket, all),
      );
      return texts.map(decoded) as (T | undefined)[];
    });
  }

  /** The members of a set in the order of their UTF-8 bytes, read page by page. Errors as `get`. */
  smembers(key: string, options: ReadOptions = NO_OPTIONS): AsyncStream<string> {
    return itemsOf(membersIn(this.#service, this.#gate, key, options), signalIn(options), (name) => name);
  }

  /** All keys in the order of their UTF-8 bytes, read page by page. */
  keys(range: ScanOptions = {}): AsyncStream<string> {
    return itemsOf(rowsIn(this.#service, this.#gate, range, true), signalIn(range), ({ key }) => key);
  }

  /** All keys with their values (see `get`), in the order of the keys' UTF-8 bytes, read page by page. */
  entries<T = Json>(range: ScanOptions = {}): AsyncStream<KeyValue<T>> {
    return itemsOf(rowsIn(this.#service, this.#gate, range, false), signalIn(range), shown<T>);
  }
}

const decoded = (text: string | undefined): unknown => (text === undefined ? undefined : decodeValue(text));

const shown = <T>({ value, ...about }: Row): KeyValue<T> => ({ ...about, value: decodeValue(value) as T });
