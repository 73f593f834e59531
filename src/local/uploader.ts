/**
 * Sends the oldest pending writes as one batch, together with the next receipt. Each key has `ifVersion`, so the
 * batch commits only on the rows that it was merged with. The uploader never changes the queue: the feed delivers
 * the receipt, so a lost reply needs no care.
 */
import type { Database, ErrorCode, KeyChange } from '../client/connect.ts';
import { RumeurError } from '../client/connect-browser.ts';
import { getReceiptKey, type Receipt } from './receipt.ts';
import {
  getRow,
  listPending,
  type RejectionCode,
  type Row,
  type RowOptions,
  type State,
  toRowOptions,
  type Write,
} from './records.ts';
import { Replay } from './replay.ts';
import type { Store } from './store.ts';
import type { Resolve } from './types.ts';
import { getBackoffMs, type Waiter } from './waiter.ts';

const MAX_WRITES_PER_UPLOAD = 200;
/** The errors that one write can cause. Any other error pauses the upload, and rejects nothing. */
const REFUSALS: readonly ErrorCode[] = [
  'ARGUMENT_INVALID',
  'KEY_INVALID',
  'VALUE_INVALID',
  'TOO_LARGE',
  'FORBIDDEN',
  'LIMIT_REACHED',
];
/** Losing a race now and then is normal. The status reports this many in a row. */
const RACES_BEFORE_REPORT = 3;

export interface UploadOptions {
  readonly db: Database;
  readonly state: State & Pick<Store, 'unstored'>;
  readonly bucket: string;
  readonly prefix: string;
  readonly resolve: Resolve;
  readonly signal: AbortSignal;
  /** It is notified when the state or `isLive` changes. */
  readonly waiter: Waiter;
  readonly isLive: () => boolean;
  /** How long the feed may take to deliver a write that the peer has. */
  readonly feedTimeoutMs: number;
  /** Receives the conditions of an upload whose result the feed has not delivered in time. */
  readonly onUndelivered: (conditions: readonly Condition[]) => void;
  /** Receives the reason why the queue cannot advance, and `undefined` when it has advanced. */
  readonly onBlocked: (error: RumeurError | undefined) => void;
}

export interface Condition {
  readonly key: string;
  readonly ifVersion: string | null;
}

type ConditionalChange = KeyChange & Condition;

const getVersion = ({ pages }: State, key: string): string | null => getRow(pages, key)?.version ?? null;

/** Returns the first condition that the rows do not meet. */
export const findChanged = (state: State, conditions: readonly Condition[]): Condition | undefined =>
  conditions.find(({ key, ifVersion }) => getVersion(state, key) !== ifVersion);

interface Upload {
  readonly receipt: ConditionalChange;
  readonly changes: readonly ConditionalChange[];
  /** The rows that the changes edit, by key. They keep their TTL and tags. */
  readonly editedRows: ReadonlyMap<string, Row>;
  /** The writes that this upload tries to apply. */
  readonly candidates: readonly Write[];
}

export class Uploader {
  readonly #options: UploadOptions;
  /** How many writes the next upload tries. Halving it finds the write that the peer refuses. */
  #maxWrites = MAX_WRITES_PER_UPLOAD;
  /** The refused writes, which the next receipt rejects. */
  readonly #refused = new Map<string, ErrorCode>();
  /** The options that the peer has returned for rows that lack theirs. */
  readonly #readOptions = new WeakMap<Row, RowOptions>();
  #failures = 0;

  constructor(options: UploadOptions) {
    this.#options = options;
  }

  /**
   * Resolves if the browser has evicted the rows.
   * @throws `TIMEOUT` or `NOT_LEADER` if another peer may serve this device better; the reason of the signal
   */
  async run(): Promise<void> {
    const { state, signal, waiter, isLive, onBlocked } = this.#options;
    for (;;) {
      if (listPending(state).length === 0) onBlocked(undefined);
      await waiter.waitUntil(() => isLive() && listPending(state).length > 0, signal);
      // Without the rows, each edit would look like the edit of a deleted key.
      if (state.meta.cursor === undefined) return;
      let upload: Upload;
      try {
        upload = this.#buildUpload();
      } catch (error) {
        await this.#pause(error as RumeurError);
        continue;
      }
      await this.#send(upload);
    }
  }

  /** @throws the error of `resolve`, if it concerns the first write */
  #buildUpload(): Upload {
    const { state, prefix, resolve } = this.#options;
    const replay = new Replay(state.pages, resolve);
    const rejected: Record<string, RejectionCode> = {};
    // After a reload, only the receipt would know these rejections.
    for (const { id, code } of state.unstored?.edit.writes ?? []) {
      if (code !== undefined && code !== 'LOST') rejected[id] = code;
    }
    const candidates: Write[] = [];
    let last: string | undefined;
    for (const write of listPending(state)) {
      const refusal = this.#refused.get(write.id);
      if (refusal !== undefined) {
        rejected[write.id] = refusal;
        replay.reject(write);
      } else {
        if (candidates.length >= this.#maxWrites && last !== undefined) break;
        try {
          if (!replay.apply(write)) rejected[write.id] = 'CONFLICT';
        } catch (error) {
          if (last === undefined) throw error;
          break;
        }
        candidates.push(write);
      }
      last = write.id;
    }
    const toChange = (key: string, value: unknown): ConditionalChange => {
      const ifVersion = getVersion(state, key);
      return value === undefined ? { key, ifVersion, deleted: true } : { key, ifVersion, value };
    };
    const receipt = toChange(getReceiptKey(prefix, state), {
      last: last as string,
      rejected,
    } satisfies Receipt);
    const changes = [...replay.values].map(([key, value]) => toChange(key, value));
    return { receipt, changes, editedRows: listEditedRows(replay), candidates };
  }

  async #addOptions({ changes, editedRows }: Upload): Promise<KeyChange[]> {
    const complete: KeyChange[] = [];
    for (const change of changes) {
      const row = editedRows.get(change.key);
      const options = row && (row.options ?? (await this.#fetchOptions(change.key, row)));
      complete.push({ ...change, ...options });
    }
    return complete;
  }

  /** If the key has another version by now, the upload fails its condition. */
  async #fetchOptions(key: string, row: Row): Promise<RowOptions> {
    const { db, bucket, signal } = this.#options;
    const options =
      this.#readOptions.get(row) ?? toRowOptions((await db.entry(key, { bucket, signal })) ?? {});
    this.#readOptions.set(row, options);
    return options;
  }

  async #send(upload: Upload): Promise<void> {
    const { db, bucket, signal, onBlocked } = this.#options;
    try {
      const changes = await this.#addOptions(upload);
      await db.batch([upload.receipt, ...changes] as KeyChange<never>[], { bucket, signal });
    } catch (error) {
      signal.throwIfAborted();
      await this.#handleFailure(upload, error as RumeurError);
      return;
    }
    await this.#waitForChange([upload.receipt]);
    this.#refused.clear();
    this.#maxWrites = Math.min(MAX_WRITES_PER_UPLOAD, Math.max(1, 2 * this.#maxWrites));
    this.#failures = 0;
    onBlocked(undefined);
  }

  async #handleFailure(upload: Upload, error: RumeurError): Promise<void> {
    // The peer may be cut off from the leader.
    if (error.code === 'NOT_LEADER') throw error;
    if (error.code === 'PRECONDITION_FAILED') await this.#handleRace(upload);
    else if (REFUSALS.includes(error.code)) await this.#handleRefusal(upload, error);
    else await this.#pause(error);
  }

  /** Another writer was first, so the next upload must merge with its value. */
  async #handleRace({ receipt, changes }: Upload): Promise<void> {
    const key = await this.#waitForChange([receipt, ...changes]);
    const hasAdvanced = key === receipt.key;
    this.#failures = hasAdvanced ? 0 : this.#failures + 1;
    if (hasAdvanced) this.#options.onBlocked(undefined);
    if (this.#failures < RACES_BEFORE_REPORT) return;
    const message = `others rewrite the key "${key}" faster than this device can upload it`;
    const hint = 'the pending writes wait until they stop. Give each writer a key of its own';
    this.#options.onBlocked(new RumeurError('PRECONDITION_FAILED', message, { hint, details: { key } }));
  }

  async #handleRefusal({ candidates }: Upload, error: RumeurError): Promise<void> {
    const [first] = candidates;
    if (candidates.length > 1) {
      this.#maxWrites = Math.ceil(candidates.length / 2);
      return;
    }
    if (first) {
      // The next upload is only a receipt. If the peer accepts that, this write was at fault.
      this.#refused.set(first.id, error.code);
      this.#maxWrites = 0;
      return;
    }
    // The peer refuses even the receipt, so no write is at fault.
    this.#refused.clear();
    this.#maxWrites = MAX_WRITES_PER_UPLOAD;
    await this.#pause(error);
    if (error.code === 'LIMIT_REACHED') this.#planRoomForReceipt();
  }

  /**
   * The first receipt of a device is a new key, for which a user at the cap has no room. If a pending write
   * deletes a key, the next upload ends with that write, and rejects the earlier ones that add a key.
   */
  #planRoomForReceipt(): void {
    const pending = listPending(this.#options.state);
    const exists = (key: string): boolean => getVersion(this.#options.state, key) !== null;
    const addsKey = ({ changes }: Write) =>
      changes.some(({ key, value }) => value !== undefined && !exists(key));
    const freesKey = ({ changes }: Write) =>
      changes.some(({ key, value }) => value === undefined && exists(key));
    const end = pending.findIndex((write) => freesKey(write) && !addsKey(write));
    if (end < 0) return;
    for (const { id } of pending.slice(0, end).filter(addsKey)) this.#refused.set(id, 'LIMIT_REACHED');
    this.#maxWrites = end + 1 - this.#refused.size;
  }

  async #pause(error: RumeurError): Promise<void> {
    const { signal, waiter, onBlocked } = this.#options;
    onBlocked(error);
    this.#failures++;
    await waiter.waitUntil(() => false, signal, getBackoffMs(this.#failures));
  }

  /** Returns the first of these keys for which the feed delivers another version. @throws `TIMEOUT` */
  async #waitForChange(conditions: readonly Condition[]): Promise<string> {
    const { state, signal, waiter, feedTimeoutMs, onUndelivered } = this.#options;
    await waiter.waitUntil(() => findChanged(state, conditions) !== undefined, signal, feedTimeoutMs);
    const changed = findChanged(state, conditions);
    if (changed) return changed.key;
    onUndelivered(conditions);
    throw new RumeurError('TIMEOUT', 'the feed has not delivered the result of an upload');
  }
}

function listEditedRows({ pages, values, deletedKeys }: Replay): Map<string, Row> {
  const rows = new Map<string, Row>();
  for (const key of values.keys()) {
    const row = getRow(pages, key);
    if (row && !deletedKeys.has(key)) rows.set(key, row);
  }
  return rows;
}
