/**
 * A *receipt* is a key that records how far the peers have settled the queue of one device. Each upload replaces
 * it in the same batch, on the condition of its version. At most one upload for each receipt therefore commits,
 * whichever tab sends it, and however often.
 */
import { isRecord } from './json.ts';
import type { RejectionCode, State, StoredWrite } from './records.ts';

const RECEIPTS = '~receipt/';

export interface Receipt {
  /** The id of the last write that the upload has settled. */
  readonly last: string;
  /** The rejected writes of that upload, and the earlier ones whose rejection the device could not store, by id. */
  readonly rejected: Readonly<Record<string, RejectionCode>>;
}

export const getReceiptKey = (prefix: string, { meta }: State): string =>
  prefix + RECEIPTS + (meta.device ?? '');

export const isUserKey = (prefix: string, key: string): boolean =>
  key.startsWith(prefix) && !key.startsWith(RECEIPTS, prefix.length);

export const hasRejections = (receipt: unknown): boolean =>
  isRecord(receipt) && Object.keys(receipt['rejected'] ?? {}).length > 0;

/** Returns the pending writes that a receipt covers. The rejected ones have their code. */
export function listSettled(pending: readonly StoredWrite[], receipt: unknown): StoredWrite[] {
  if (!isRecord(receipt)) return [];
  const { last, rejected } = receipt as Partial<Receipt>;
  const settled = pending.slice(0, pending.findIndex(({ id }) => id === last) + 1);
  return settled.map((write) => {
    const code = rejected?.[write.id];
    return code === undefined ? write : { ...write, code };
  });
}
