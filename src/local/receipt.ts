/**
 * A *receipt* is a key that records how far the peers have settled the queue of one device. Each upload replaces
 * it in the same batch, on the condition of its version. At most one upload for each receipt therefore commits,
 * whichever tab sends it, and however often.
 */
import { isRecord } from './json.js';
import { type Edit, listPending, type RejectionCode, type State, type StoredWrite } from './records.js';

const RECEIPTS = '~receipt/';

export interface Receipt {
  /** The id of the last write that the upload has settled. */
  readonly last: string;
  /** The rejected writes of that upload, by id. */
  readonly rejected: Readonly<Record<string, RejectionCode>>;
}

export const getReceiptKey = (prefix: string, { meta }: State): string =>
  prefix + RECEIPTS + (meta.device ?? '');

export const isUserKey = (prefix: string, key: string): boolean =>
  key.startsWith(prefix) && !key.startsWith(RECEIPTS, prefix.length);

export const hasRejections = (receipt: unknown): boolean =>
  isRecord(receipt) && Object.keys(receipt['rejected'] ?? {}).length > 0;

/** Removes the pending writes that a receipt covers, and marks the rejected ones. */
export function settleWrites(state: State, receipt: unknown): Edit {
  if (!isRecord(receipt)) return {};
  const { last, rejected } = receipt as Partial<Receipt>;
  const pending = listPending(state);
  const settled = pending.slice(0, pending.findIndex(({ id }) => id === last) + 1);
  const writes: StoredWrite[] = [];
  const deletedWrites: string[] = [];
  for (const write of settled) {
    const code = rejected?.[write.id];
    if (code === undefined) deletedWrites.push(write.id);
    else writes.push({ ...write, code });
  }
  return { writes, deletedWrites };
}
