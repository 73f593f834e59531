/*
 * The batch table of a frame records which atomic batch each write belongs to. The table has a u32 row count,
 * then one row for each group of consecutive writes in the same batch. A frame without batches has no table.
 */
import type { Buffer } from 'node:buffer';
import type { BatchRange } from '../../model/atomic-batch.ts';
import { lowerBound } from '../../model/base/collections.ts';
import type { Entry } from '../../model/entry.ts';
import { malformed } from './layout.ts';

const COUNT_BYTES = 4;
const RUN_BYTES = 12;
// A row starts with `from`. These are the offsets of its other fields.
const TO_OFFSET = 4;
/** The position of the row's first write within its batch. */
const POSITION_OFFSET = 8;
/** The batch's last sequence number minus its first. */
const SPAN_OFFSET = 10;

/** Consecutive writes of one batch within a frame, from index `from` (inclusive) to `to` (exclusive). */
export interface BatchRun {
  readonly from: number;
  to: number;
  readonly batch: BatchRange;
}

const NO_RUNS: readonly BatchRun[] = [];

export function findBatchRuns(writes: readonly Entry[]): readonly BatchRun[] {
  let runs: BatchRun[] | undefined;
  for (let i = 0; i < writes.length; i++) {
    const { batch } = writes[i] as Entry;
    if (batch === undefined) continue;
    runs ??= [];
    const run = runs.at(-1);
    const isSameBatch = run?.batch.first === batch.first && run.batch.last === batch.last;
    if (isSameBatch && run.to === i) run.to++;
    else runs.push({ from: i, to: i + 1, batch });
  }
  return runs ?? NO_RUNS;
}

/** Returns the size in bytes of a batch table with this many rows. */
export const measureBatchTable = (runs: number): number => COUNT_BYTES + RUN_BYTES * runs;

export function writeBatchTable(
  bytes: Buffer,
  at: number,
  runs: readonly BatchRun[],
  writes: readonly Entry[],
): void {
  at = bytes.writeUInt32LE(runs.length, at);
  for (const { from, to, batch } of runs) {
    at = bytes.writeUInt32LE(from, at);
    at = bytes.writeUInt32LE(to, at);
    at = bytes.writeUInt16LE((writes[from] as Entry).seq - batch.first, at);
    at = bytes.writeUInt16LE(batch.last - batch.first, at);
  }
}

/**
 * @param table the bytes from the start of the table
 * @throws MalformedMessage if two rows of the table overlap, or if a write is outside the range of its batch
 */
export function readBatchTable(
  table: Buffer,
  frame: { readonly count: number; seq(i: number): number },
): BatchRun[] {
  let previousEnd = 0;
  return Array.from({ length: table.readUInt32LE(0) }, (_, i) => {
    const at = COUNT_BYTES + RUN_BYTES * i;
    const from = table.readUInt32LE(at);
    const to = table.readUInt32LE(at + TO_OFFSET);
    const overlapsPrevious = from < previousEnd;
    const isWithinFrame = from < to && to <= frame.count;
    if (overlapsPrevious || !isWithinFrame) throw malformed('an invalid batch table');
    previousEnd = to;
    const first = frame.seq(from) - table.readUInt16LE(at + POSITION_OFFSET);
    const last = first + table.readUInt16LE(at + SPAN_OFFSET);
    const isValidRange = first >= 1 && Number.isSafeInteger(last);
    const lastSeqOfRun = frame.seq(to - 1);
    if (!isValidRange || lastSeqOfRun > last) {
      throw malformed('a write outside its batch');
    }
    return { from, to, batch: { first, last } };
  });
}

/** Returns the batch of the write at this index of the frame. */
export function findBatch(runs: readonly BatchRun[], index: number): BatchRange | undefined {
  const runIndex = lowerBound(runs.length, (i) => (runs[i] as BatchRun).to > index);
  const run = runs[runIndex];
  return run && run.from <= index ? run.batch : undefined;
}
