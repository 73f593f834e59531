/** The read set and the write buffer of one run of a `transaction` callback. */
import { describeType } from '../../plumbing/describe-type.ts';
import { checkString, decodeValue, encodeValue, parseList } from '../../contract/key-value-validation.ts';
import { MAX_LIST } from '../../contract/limits.ts';
import type { Transaction } from '../../contract/types/transaction-builders.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import type { CallGuard } from '../call-guard.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import { isRecord } from '../../model/base/is-json.ts';

export interface KeyInBucket {
  readonly bucket: string;
  readonly key: string;
}

export const toKeyId = ({ bucket, key }: KeyInBucket): string => `${bucket}/${key}`;

interface BufferedSet extends KeyInBucket {
  readonly value: string;
  readonly deleted?: never;
}

interface BufferedDelete extends KeyInBucket {
  readonly deleted: true;
  readonly value?: never;
}

type BufferedWrite = BufferedSet | BufferedDelete;

interface VersionCheck extends KeyInBucket {
  /** The version that the run has read, or `null` if the key did not exist. */
  readonly version: string | null;
}

/** The items of the `txn` call that commits a run. */
export interface RunItems {
  readonly checks: readonly VersionCheck[];
  readonly writes: readonly BufferedWrite[];
}

export class TransactionRun {
  readonly #guard: CallGuard;
  readonly #signal: AbortSignal | undefined;
  /** The stored text of each key that the run has read or is reading, by `bucket/key`. */
  readonly #reads = new Map<string, Promise<string | undefined>>();
  /** One check for each finished read. The callback has not seen the result of an unfinished read. */
  readonly #checks: VersionCheck[] = [];
  readonly #writes = new Map<string, BufferedWrite>();
  #hasEnded = false;

  constructor(guard: CallGuard, signal: AbortSignal | undefined) {
    this.#guard = guard;
    this.#signal = signal;
  }

  /** Returns the argument of the callback. */
  createTransaction(): Transaction {
    const get = async (key: unknown, options: unknown): Promise<unknown> => {
      const text = await this.#read(this.#locate(key, options));
      return text && decodeValue(text);
    };
    const transaction: Record<keyof Transaction | 'keys' | 'entries' | 'count', unknown> = {
      get,
      has: async (key: unknown, options: unknown) => (await get(key, options)) !== undefined,
      getMany: async (keys: unknown, options: unknown) =>
        Promise.all(parseList(keys, 'keys').map((key) => get(key, options))),
      set: (key: unknown, value: unknown, options?: object) => {
        const target = this.#locate(key, options, 'ttlMs', 'tags');
        this.#write({ ...options, ...target, value: encodeValue(value, this.#guard.invoker.limits) });
      },
      delete: (key: unknown, options: unknown) =>
        this.#write({ ...this.#locate(key, options), deleted: true }),
      keys: refuseRangeRead,
      entries: refuseRangeRead,
      count: refuseRangeRead,
    };
    return transaction as Transaction;
  }

  /** Ends the run and returns its items. The callback's `tx` then rejects every call. */
  end(): RunItems {
    this.#hasEnded = true;
    return { checks: [...this.#checks], writes: [...this.#writes.values()] };
  }

  #locate(key: unknown, options: unknown, ...otherOptions: string[]): KeyInBucket {
    if (this.#hasEnded) {
      throw new RumeurError('INVALID_STATE', 'the transaction has ended', {
        hint: 'use it only inside its callback, and await all of its reads there',
      });
    }
    checkString(key, 'a key');
    const { bucket = DEFAULT_BUCKET } = checkOptionNames(options, ['bucket', ...otherOptions]);
    // The peer validates the name and the key.
    return { bucket: bucket as string, key };
  }

  #read({ bucket, key }: KeyInBucket): Promise<string | undefined> | string | undefined {
    const id = toKeyId({ bucket, key });
    const written = this.#writes.get(id);
    if (written) return written.value;
    const earlier = this.#reads.get(id);
    if (earlier) return earlier;
    this.#checkRoom();
    const addCheck = ({ value: row }: ReplyOf<'entry', 'stored'>): string | undefined => {
      this.#checks.push({ bucket, key, version: row?.version ?? null });
      return row?.value;
    };
    const options = { bucket, consistency: 'linearizable', signal: this.#signal } as const;
    const text = this.#guard.call('entry', [key], options, addCheck);
    this.#reads.set(id, text);
    // The callback receives the error, and may read the key again.
    text.catch(() => this.#reads.delete(id));
    return text;
  }

  #write(write: BufferedWrite): void {
    const id = toKeyId(write);
    if (!this.#writes.has(id)) this.#checkRoom();
    this.#writes.set(id, write);
  }

  #checkRoom(): void {
    if (this.#reads.size + this.#writes.size < MAX_LIST) return;
    throw new RumeurError('TOO_LARGE', `a transaction may have at most ${MAX_LIST} reads and writes`, {
      hint: 'split the work into several transactions',
    });
  }
}

/** Returns the options of a call that only the client validates. @throws `ARGUMENT_INVALID` */
export function checkOptionNames(options: unknown, valid: readonly string[]): Record<string, unknown> {
  if (options === undefined) return {};
  if (!isRecord(options)) {
    throw invalidArgument(`the options must be an object, not ${describeType(options)}`);
  }
  const name = Object.keys(options).find((option) => !valid.includes(option));
  if (name === undefined) return options;
  throw invalidArgument(`unknown option "${name}"`, `valid options: ${valid.join(', ')}`);
}

/** Checks of single keys cannot detect a key that is added to a range (a phantom). */
function refuseRangeRead(): never {
  throw invalidArgument(
    'a transaction cannot read a range of keys',
    'store the list of keys in a key of its own, and read that key',
  );
}
