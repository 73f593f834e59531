/** Copies the change feed of the prefix into the store. Only the feed settles a pending write. */
import type { Database, PeerChange } from '../client/connect.ts';
import { RumeurError } from '../client/connect-browser.ts';
import type { Owner } from './owner.ts';
import { getReceiptKey, hasRejections, isUserKey } from './receipt.ts';
import { type Edit, listKeys, type Row, type State, toRowOptions } from './records.ts';
import { settle } from './settle.ts';
import type { Store } from './store.ts';
import type { Resolve } from './types.ts';

export interface DownloadOptions {
  readonly db: Database;
  readonly store: Store;
  readonly bucket: string;
  readonly prefix: string;
  readonly resolve: Resolve;
  readonly owner: Owner;
  readonly signal: AbortSignal;
  /** Whether the rows differ from the peers', although the feed has caught up. */
  readonly hasDiverged: () => boolean;
  /** The rows are current. */
  readonly onLive: () => void;
  /** The feed has lost its connection, and resumes by itself. */
  readonly onOutage: (error: RumeurError | undefined) => void;
}

/** The rows of a feed that are not stored yet. `undefined` is a delete. */
type StagedRows = Map<string, Row | undefined>;

/**
 * - `cursor`: the feed continues from the stored cursor.
 * - `start`: the feed delivers everything, and then replaces all rows at once.
 * - `loss`: like `start`, but the peers may have lost writes, so the device lists the values that it replaces.
 */
type Start = 'cursor' | 'start' | 'loss';

/**
 * Resolves if the download must start again on a new connection, as when another tab has moved the stored cursor,
 * or the browser has evicted the data.
 * @throws the errors of the client, of the store and of `Owner.check`
 */
export async function download(options: DownloadOptions): Promise<void> {
  const { db, store, owner, signal } = options;
  await checkLeaderBucket(options);
  await owner.check(db, signal);
  let start: Start | undefined = store.meta.cursor === undefined ? 'start' : 'cursor';
  while (start !== undefined) start = await follow(options, start);
}

/** Only a leader bucket serves a linearizable read. After it, the client starts no feed at a peer that is behind. */
async function checkLeaderBucket({ db, store, bucket, prefix, signal }: DownloadOptions): Promise<void> {
  try {
    await db.entry(getReceiptKey(prefix, store), { bucket, signal, consistency: 'linearizable' });
  } catch (cause) {
    const { code } = cause as RumeurError;
    if (code !== 'UNSUPPORTED_BY_POLICY' && code !== 'BUCKET_UNKNOWN') throw cause;
    throw new RumeurError(code, `rumeur/local needs a leader bucket, and '${bucket}' is not one`, {
      hint: `add "buckets": { "${bucket}": { "policy": "leader", "voters": 3 } } to the config of each peer, with "voters": 1 for one peer. An existing bucket keeps its policy, so choose a new name`,
      cause,
    });
  }
}

/** Returns where the next feed must start, or `undefined` if the download must start again. */
async function follow(options: DownloadOptions, start: Start): Promise<Start | undefined> {
  const { db, store, owner, bucket, prefix, signal, onLive, onOutage } = options;
  const staged: StagedRows = new Map();
  let storedCursor = store.meta.cursor;
  let hasCaughtUp = false;
  let outages = 0;
  let outagesAtOwnerCheck = 0;
  let isLoss = start === 'loss';
  if (start !== 'cursor') {
    for (const key of listKeys(store.pages)) staged.set(key, undefined);
  }
  const onStatus = (status: string, error?: RumeurError): void => {
    if (status !== 'disconnected') return;
    hasCaughtUp = false;
    outages++;
    onOutage(error);
  };
  const since = start === 'cursor' ? storedCursor : 'start';
  try {
    for await (const item of db.changes({ bucket, prefix, since, signal, onStatus })) {
      if (item.upToDate) hasCaughtUp = true;
      else staged.set(item.key, toRow(item));
      // A backlog mixes older and newer values, and only a cursor ends an atomic batch.
      if (!hasCaughtUp || item.cursor === undefined) continue;
      // The client may have reconnected with another token.
      if (outages > outagesAtOwnerCheck) await owner.check(db, signal);
      outagesAtOwnerCheck = outages;
      const isStored = await storeRows(options, staged, { from: storedCursor, to: item.cursor, isLoss });
      if (!isStored) return undefined;
      if (start === 'cursor' && options.hasDiverged()) return 'loss';
      storedCursor = item.cursor;
      isLoss = false;
      staged.clear();
      onLive();
    }
  } catch (error) {
    if (start !== 'cursor') throw error;
    const restart = chooseRestart(error as RumeurError);
    // After a failover, the peer may only be behind. A new connection shows that, because it starts with a read.
    return outages > 0 ? undefined : restart;
  }
  throw new RumeurError('PEER_UNREACHABLE', 'the client of the local copy was closed');
}

function toRow(change: PeerChange): Row | undefined {
  if (change.value === undefined) return undefined;
  return { value: change.value, version: change.version, options: toRowOptions(change) };
}

/** @throws the error, unless it says that the cursor is unusable */
function chooseRestart(error: RumeurError): Start {
  // A peer reports a cursor that it cannot read as an invalid argument.
  if (error.code !== 'CURSOR_EXPIRED' && error.code !== 'ARGUMENT_INVALID') throw error;
  // Only this reason says that the peers have everything that the device has seen.
  return error.details?.['reason'] === 'collected' ? 'start' : 'loss';
}

interface Step {
  readonly from: string | undefined;
  readonly to: string;
  readonly isLoss: boolean;
}

/** Stores the rows, settles the writes and moves the cursor in one commit, unless the cursor is not `from`. */
async function storeRows(
  { store, prefix, resolve }: DownloadOptions,
  rows: StagedRows,
  { from, to, isLoss }: Step,
): Promise<boolean> {
  // This tab may not know the id of its device yet, so it considers every receipt.
  const rejects = [...rows].some(([key, row]) => !isUserKey(prefix, key) && hasRejections(row?.value));
  const loss = isLoss ? { now: Date.now(), createId: () => crypto.randomUUID() } : undefined;
  let isExpected = false;
  const buildEdit = (state: State): Edit | undefined => {
    isExpected = state.meta.cursor === from;
    if (!isExpected) return undefined;
    return { ...settle(state, { prefix, resolve, rows, loss }), meta: { cursor: to } };
  };
  // The next upload replaces the receipt, so a rejection must first survive a power loss.
  await store.commitOrKeep(buildEdit, rejects ? 'strict' : 'relaxed');
  return isExpected;
}
