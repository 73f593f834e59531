/**
 * The state that the peers share about scheduled backups, and the rule that decides when a peer takes one.
 *
 * The state is a few last-write-wins keys in a system bucket, so it survives restarts and needs no leader.
 * The lease is advisory: peers that cannot reach each other may each take a backup, which loses nothing.
 */
import * as z from 'zod';
import { WRITERS_BUCKET } from '../../../model/base/ids.ts';
import { getCellKey } from '../../../model/cell.ts';
import type { PutOp } from '../../../model/write-op.ts';
import type { StoreView } from '../../../replica/state/store-interface.ts';

/** The keys contain no slash, so they cannot collide with those of writer tables. */
const PREFIX = 'backup:';
const SERIES_PREFIX = `${PREFIX}series:`;
/** The key of a series ends with its id, which has eight hexadecimal digits. */
const SERIES_ID = /[0-9a-f]{8}$/;
const MAX_RETRY_MS = 300_000;
export const MAX_MESSAGE_LENGTH = 500;

const record = z.object({ peer: z.string(), at: z.number() });
const RECORDS = {
  /** `at` is the last renewal, or 0 after the release. */
  lease: record,
  /** The last verified backup. `at` is its start. */
  success: record.extend({ isEmpty: z.boolean() }),
  failure: record.extend({ message: z.string().max(MAX_MESSAGE_LENGTH) }),
};

export interface ScheduleRecords {
  lease?: z.output<typeof RECORDS.lease>;
  success?: z.output<typeof RECORDS.success>;
  failure?: z.output<typeof RECORDS.failure>;
}

/** Skips a record that is malformed or later than `latest`, so that it cannot postpone backups. */
export function readRecords(view: StoreView, latest: number): ScheduleRecords {
  const records: ScheduleRecords = {};
  for (const [name, schema] of Object.entries(RECORDS)) {
    const [entry] = view.get(WRITERS_BUCKET, PREFIX + name);
    const json = entry?.value ?? 'null';
    const { data } = schema.safeParse(JSON.parse(json));
    if (data && data.at <= latest) Object.assign(records, { [name]: data });
  }
  return records;
}

export const toOps = (records: ScheduleRecords): PutOp[] =>
  Object.entries(records).map(([name, value]) => ({ key: PREFIX + name, value: JSON.stringify(value) }));

/**
 * Returns the random id that marks this cluster's scheduled backups. A cluster that loses its data loses the
 * id too, so it never deletes its predecessor's backups. If several peers created an id, the oldest wins.
 */
export function readSeries(view: StoreView): string | undefined {
  const [cell] = view.cells(WRITERS_BUCKET, { prefix: SERIES_PREFIX });
  if (!cell) return undefined;
  const match = SERIES_ID.exec(getCellKey(cell));
  return match?.[0];
}

export const toSeriesOp = (series: string, now: number): PutOp => ({
  key: `${SERIES_PREFIX}${new Date(now).toISOString()}:${series}`,
  value: 'true',
});

/** Returns the last failure, unless a backup that started later has succeeded. */
export function findOpenFailure({ success, failure }: ScheduleRecords): ScheduleRecords['failure'] {
  if (!failure) return undefined;
  const successAt = success?.at ?? 0;
  return failure.at >= successAt ? failure : undefined;
}

export interface Candidate {
  readonly peer: string;
  readonly isTemporary: boolean;
  /** `false` while the heap is full or the disk hangs. */
  readonly canStore: boolean;
  /** When the process started, in milliseconds since 1970. */
  readonly startedAt: number;
  readonly everyMs: number;
  /** How long a lease lasts without a renewal. */
  readonly leaseMs: number;
}

/** Whether a backup is due and no other peer is taking it. */
export function isDue({ lease, success, failure }: ScheduleRecords, self: Candidate, now: number): boolean {
  const isLeased = lease !== undefined && now < lease.at + self.leaseMs;
  if (isLeased && lease.peer !== self.peer) return false;
  if (success && now < success.at + self.everyMs) return false;
  if (!failure) return true;
  // A restarted peer retries at once, because the operator may have corrected its config.
  if (failure.at < self.startedAt) return true;
  const retryMs = Math.min(self.everyMs, MAX_RETRY_MS);
  return now >= failure.at + retryMs;
}

/** Two turns for permanent peers, and two for temporary ones. */
const HEALTHY_TURNS = 4;

/**
 * Returns how long a peer waits before it takes a due backup. The peer of the last good backup goes first,
 * which keeps the backups in one directory. A peer that has just failed goes after the others, and temporary
 * peers go after the permanent ones. A peer that cannot store goes last.
 */
export function getDelayMs(records: ScheduleRecords, self: Candidate): number {
  let turn = goesFirst(records, self) ? 0 : 1;
  // Permanent peers use the first two turns.
  if (self.isTemporary) turn += 2;
  if (!self.canStore) turn += HEALTHY_TURNS;
  return turn * self.leaseMs;
}

function goesFirst(records: ScheduleRecords, { peer, startedAt }: Candidate): boolean {
  const failure = findOpenFailure(records);
  if (failure) {
    const hasJustFailed = failure.peer === peer && failure.at >= startedAt;
    return !hasJustFailed;
  }
  const { success } = records;
  return success === undefined || success.peer === peer;
}
