/** Builds the edit with which a download changes the rows and the queue. It does no I/O. */
import { isEqual } from './json.ts';
import { getReceiptKey, isUserKey, listSettled } from './receipt.ts';
import {
  buildPages,
  type Edit,
  getRow,
  listPending,
  type Row,
  type State,
  type StoredWrite,
} from './records.ts';
import { Replay } from './replay.ts';
import type { Resolve } from './types.ts';

export interface Download {
  readonly prefix: string;
  readonly resolve: Resolve;
  /** `undefined` is a delete. */
  readonly rows: ReadonlyMap<string, Row | undefined>;
  /** Present if the peers may have lost writes that the device has seen. */
  readonly loss: { readonly now: number; readonly createId: () => string } | undefined;
}

/** Stores the rows, removes the pending writes that the receipt covers, and marks the rejected ones. */
export function settle(state: State, download: Download): Edit {
  const { prefix, resolve, rows } = download;
  const pending = listPending(state);
  const settled = listSettled(pending, rows.get(getReceiptKey(prefix, state))?.value);
  // The upload was merged with the rows that this edit replaces, so the replay repeats it.
  const replay = new Replay(state.pages, resolve);
  const writes: StoredWrite[] = [];
  const deletedWrites: string[] = [];
  for (const write of settled) {
    if (write.code === undefined) {
      replay.force(write);
      deletedWrites.push(write.id);
    } else {
      replay.reject(write);
      writes.push(write);
    }
  }
  // The settled writes leave the replay, so the later ones must remember their claims.
  for (const write of settled.length > 0 ? pending.slice(settled.length) : []) {
    const changes = write.changes.map((change) => replay.claims.mark(change));
    if (changes.some((change, i) => change !== write.changes[i])) writes.push({ ...write, changes });
  }
  const lost = listLostValues(state, replay, download);
  return { writes: writes.concat(lost), deletedWrites, pages: buildPages(state.pages, rows) };
}

/** Returns a rejected write for each value that the peers lack. The device may have its last copy. */
function listLostValues(state: State, confirmed: Replay, { prefix, rows, loss }: Download): StoredWrite[] {
  if (!loss) return [];
  // These values are older than the pending writes, which may be rejected next.
  const seq = (listPending(state)[0]?.seq ?? (state.meta.lastSeq ?? 0) + 1) - 1;
  const lost: StoredWrite[] = [];
  for (const [key, row] of rows) {
    const value = confirmed.get(key);
    if (!isUserKey(prefix, key) || value === undefined || isEqual(value, row?.value)) continue;
    const expiresAt = getRow(state.pages, key)?.options?.expiresAt ?? Infinity;
    if (expiresAt <= loss.now) continue;
    lost.push({ id: loss.createId(), seq, code: 'LOST', changes: [{ key, base: undefined, value }] });
  }
  return lost;
}
