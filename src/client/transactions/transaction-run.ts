/** The read set and the write buffer of one run of a `transaction` callback. */
import { describeType } from '../../plumbing/describe-type.ts';
import { MAX_TRANSACTION_ITEMS } from '../../model/base/list-limits.ts';
import { checkString, decodeValue, encodeValue, parseList } from '../../contract/key-value-validation.ts';
import type { Transaction } from '../../contract/types/transaction-builders.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../model/base/ids.ts';
import type { CallGuard } from '../call-guard.ts';
import type { ReplyOf } from '../../contract/operations/operation-map.ts';
import { isRecord } from '../../model/base/is-json.ts';
import { formatFieldChanges, listFieldChanges } from '../../contract/patch-fields.ts';
import { changeFields, createNothingToPatchError } from '../../model/base/change-fields.ts';
import type { FieldChange } from '../../model/write-op.ts';
import { encodeFields, parseRemove } from '../patch.ts';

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

interface BufferedPatch extends KeyInBucket {
  readonly patch: string;
  readonly remove: readonly string[];
  readonly deleted?: never;
}

type BufferedWrite = BufferedSet | BufferedDelete | BufferedPatch;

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
      patch: (key: unknown, fields: unknown, options?: { readonly remove?: unknown }) => {
        const target = this.#locate(key, options, 'remove');
        const text = encodeFields(fields, this.#guard.invoker.limits);
        this.#patch(target, listFieldChanges(text, parseRemove(options?.remove)));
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

  async #read(target: KeyInBucket): Promise<string | undefined> {
    const written = this.#writes.get(toKeyId(target));
    if (!written) return this.#readStored(target);
    if (!('patch' in written)) return written.value;
    const stored = await this.#readStored(target);
    return patchText(target.key, stored, listFieldChanges(written.patch, written.remove));
  }

  #readStored({ bucket, key }: KeyInBucket): Promise<string | undefined> {
    const id = toKeyId({ bucket, key });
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

  /** Combines a patch with the buffered write of its key, because a run has one write for each key. */
  #patch(target: KeyInBucket, changes: readonly FieldChange[]): void {
    const written = this.#writes.get(toKeyId(target));
    if (written && !('patch' in written)) {
      const value = patchText(target.key, written.value, changes);
      this.#write({ ...(written as BufferedSet), value });
      return;
    }
    const earlier = written ? listFieldChanges(written.patch, written.remove) : [];
    const { fields, remove } = formatFieldChanges(new Map([...earlier, ...changes]));
    this.#write({ ...target, patch: fields, remove });
  }

  #write(write: BufferedWrite): void {
    const id = toKeyId(write);
    if (!this.#writes.has(id)) this.#checkRoom();
    this.#writes.set(id, write);
  }

  #checkRoom(): void {
    if (this.#reads.size + this.#writes.size < MAX_TRANSACTION_ITEMS) return;
    throw new RumeurError(
      'TOO_LARGE',
      `a transaction may have at most ${MAX_TRANSACTION_ITEMS} reads and writes`,
      {
        hint: 'split the work into several transactions',
      },
    );
  }
}

/** @throws `NOT_FOUND`, `VALUE_INVALID` */
function patchText(key: string, text: string | undefined, patch: readonly FieldChange[]): string {
  if (text === undefined) throw createNothingToPatchError(key);
  return changeFields({ key, patch }, text);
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
