/**
 * A peer that leaves for good can no longer confirm a coarse row. The next holder of its writer id does that.
 * For a witness that has no next holder, the peer writes a *departure record*, with the last sequence number
 * in each bucket. No peer resumes or hands in a writer id that has one.
 */
import * as z from 'zod';
import { waitAtMost } from '../../contract/abort.js';
import { toDepartureKey, type WriterId, WRITERS_BUCKET } from '../../model/base/ids.js';
import { highest } from '../../model/base/intervals.js';
import type { Engine } from '../../runtime/engine.js';

/** A stalled disk must not keep the peer from stopping. */
const MAX_WRITE_WAIT_MS = 1_000;

const recordSchema = z.object({
  writerId: z.string().transform((id) => id as WriterId),
  lastSeqs: z.array(z.tuple([z.string(), z.int().positive()])),
});

export interface DepartureRecord {
  readonly writerId: WriterId;
  readonly lastSeqs: readonly (readonly [bucket: string, seq: number])[];
}

/**
 * Records that a witness has left, and with it the former writer ids of this peer. The caller must refuse new
 * writes first. It never rejects: without the record, sessions get an error.
 * @param witness the id of this peer or of this process
 */
export async function recordDeparture(engine: Engine, witness: string): Promise<void> {
  const { inspector, peerId } = engine;
  const witnessRecord = buildRecord(engine, inspector.writerId);
  // This record goes first, because its write may replace an unused writer id with a borrowed one.
  await waitBriefly(writeRecords(engine, new Map([[witness, witnessRecord]])));
  const own = inspector.listAnnouncements().find(({ peer }) => peer === peerId);
  const announcedIds = inspector.isDurable && own ? own.writerIds : [];
  const formerIds = announcedIds.filter((id) => id !== inspector.writerId);
  const records = new Map<string, DepartureRecord>(formerIds.map((id) => [id, buildRecord(engine, id)]));
  await waitBriefly(writeRecords(engine, records));
}

/**
 * Hands the pooled writer ids to a neighbour, or records their departure if none accepts them. It never rejects.
 * @param includesOwn whether this peer leaves for good. The caller must refuse new writes first.
 */
export async function releaseWriterIds(engine: Engine, includesOwn: boolean): Promise<void> {
  const release = async (): Promise<void> => {
    await engine.whenApplied();
    const { ended } = await engine.request({ kind: 'releaseWriterIds', includesOwn });
    const records = new Map(ended.map(({ writerId, lastSeqs }) => [writerId, { writerId, lastSeqs }]));
    const canReachOthers = engine.inspector.isDurable || engine.inspector.linkCount > 0;
    if (records.size > 0 && canReachOthers) await writeRecords(engine, records);
  };
  await waitBriefly(release());
}

async function waitBriefly(work: Promise<void>): Promise<void> {
  const settled = work.catch(() => undefined);
  await waitAtMost(settled, MAX_WRITE_WAIT_MS);
}

function buildRecord(engine: Engine, writerId: WriterId): DepartureRecord {
  const seqs = engine.buckets().map(({ name, vector }) => [name, highest(vector.get(writerId))] as const);
  return { writerId, lastSeqs: seqs.filter(([, seq]) => seq > 0) };
}

async function writeRecords(engine: Engine, records: ReadonlyMap<string, DepartureRecord>): Promise<void> {
  const expiresAt = Math.ceil(engine.now()) + engine.inspector.retentionMs;
  const writes = Array.from(records, ([witness, record]) => {
    const op = { key: toDepartureKey(witness), value: JSON.stringify(record), expiresAt };
    return engine.writeDespiteRefusal(WRITERS_BUCKET, [op]);
  });
  await Promise.all(writes);
}

/** Returns the record of the witness that starts with `shortId`, unless it is malformed or has expired. */
export function findDeparture(engine: Engine, shortId: string): DepartureRecord | undefined {
  const { view, error } = engine.state;
  if (error) return undefined;
  const [cell] = view.cells(WRITERS_BUCKET, { prefix: toDepartureKey(shortId) });
  if (!cell) return undefined;
  const [entry] = cell;
  const expiresAt = entry?.meta?.expiresAt ?? 0;
  if (expiresAt <= engine.now()) return undefined;
  return parseRecord(entry?.value ?? '');
}

function parseRecord(text: string): DepartureRecord | undefined {
  try {
    return recordSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
