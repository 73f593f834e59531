/** Copies the change feed of the prefix into the store. Only the feed settles a pending write. */
import type { Database } from '../client/connect.js';
import { RumeurError } from '../client/connect-browser.js';
import { getReceiptKey, hasRejections, isUserKey, settleWrites } from './receipt.js';
import { buildPages, type Edit, listKeys, type Row, type State } from './records.js';
import type { Store } from './store.js';

export interface DownloadOptions {
  readonly db: Database;
  readonly store: Store;
  readonly bucket: string;
  readonly prefix: string;
  readonly signal: AbortSignal;
  /** The rows are current. */
  readonly onLive: () => void;
  /** The feed has lost its connection, and resumes by itself. */
  readonly onOutage: (error: RumeurError | undefined) => void;
}

/** The rows of a feed that are not stored yet. `undefined` is a delete. */
type StagedRows = Map<string, Row | undefined>;

/**
 * Resolves if the stored cursor is no longer that of this download: another tab has moved it, or the browser has
 * evicted the data.
 * @throws the errors of the client and of the store
 */
export async function download(options: DownloadOptions): Promise<void> {
  await checkLeaderBucket(options);
  const { cursor } = options.store.meta;
  try {
    await follow(options, cursor);
  } catch (error) {
    const { code } = error as RumeurError;
    // A peer reports a cursor of another format as an invalid argument.
    const isCursorUnusable = code === 'CURSOR_EXPIRED' || code === 'ARGUMENT_INVALID';
    if (!isCursorUnusable) throw error;
    await follow(options, undefined);
  }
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

/** @param since `undefined` downloads everything, and then replaces all rows at once */
async function follow(options: DownloadOptions, since: string | undefined): Promise<void> {
  const { db, store, bucket, prefix, signal, onLive, onOutage } = options;
  const staged: StagedRows = new Map();
  let storedCursor = store.meta.cursor;
  let hasCaughtUp = false;
  if (since === undefined) {
    for (const key of listKeys(store.pages)) staged.set(key, undefined);
  }
  const onStatus = (status: string, error?: RumeurError): void => {
    if (status !== 'disconnected') return;
    hasCaughtUp = false;
    onOutage(error);
  };
  for await (const item of db.changes({ bucket, prefix, since: since ?? 'start', signal, onStatus })) {
    if (item.upToDate) hasCaughtUp = true;
    else staged.set(item.key, 'value' in item ? { value: item.value, version: item.version } : undefined);
    // A backlog mixes older and newer values, and only a cursor ends an atomic batch.
    if (!hasCaughtUp || item.cursor === undefined) continue;
    const isStored = await storeRows(options, staged, storedCursor, item.cursor);
    if (!isStored) return;
    storedCursor = item.cursor;
    staged.clear();
    onLive();
  }
  throw new RumeurError('PEER_UNREACHABLE', 'the client of the local copy was closed');
}

/** Stores the rows, settles the writes and moves the cursor in one commit, unless the cursor is not `from`. */
async function storeRows(
  { store, prefix }: DownloadOptions,
  staged: StagedRows,
  from: string | undefined,
  to: string,
): Promise<boolean> {
  // This tab may not know the id of its device yet, so it considers every receipt.
  const rejects = [...staged].some(([key, row]) => !isUserKey(prefix, key) && hasRejections(row?.value));
  let isExpected = false;
  const buildEdit = (state: State): Edit | undefined => {
    isExpected = state.meta.cursor === from;
    if (!isExpected) return undefined;
    const receipt = staged.get(getReceiptKey(prefix, state))?.value;
    return { ...settleWrites(state, receipt), pages: buildPages(state.pages, staged), meta: { cursor: to } };
  };
  // The next upload replaces the receipt, so a rejection must first survive a power loss.
  await store.commit(buildEdit, rejects ? 'strict' : 'relaxed');
  return isExpected;
}
