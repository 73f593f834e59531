/**
 * A peer that leaves for good can no longer confirm a coarse row. The next holder of its writer id does that.
 * For a witness that has no next holder, the peer writes a *departure record*, with the last sequence number
 * in each bucket. No peer resumes or hands in a writer id that has one.
 *
 * The next holder may crash, so the peer also writes a *hand-in record* for its own id. That record covers only
 * the writes up to its timestamp, and therefore stays true when the id writes again.
 */
import * as z from 'zod';
import { waitAtMost } from '../../contract/abort.js';
import { toDepartureKey, toHandInKey, type WriterId, WRITERS_BUCKET } from '../../model/base/ids.js';
import { highest } from '../../model/base/intervals.js';
import type { Entry } from '../../model/entry.js';
import { type Stamp, stampFromText, stampToText } from '../../model/timestamp.js';
import type { Engine } from '../../runtime/engine.js';

/** A stalled disk must not keep the peer from stopping. */
const MAX_WRITE_WAIT_MS = 1_000;

const recordSchema = z.object({
  writerId: z.string().transform((id) => id as WriterId),
  lastSeqs: z.array(z.tuple([z.string(), z.int().positive()])),
  upTo: z.string().optional(),
});

export interface DepartureRecord {
  readonly writerId: WriterId;
  readonly lastSeqs: readonly (readonly [bucket: string, seq: number])[];
}

interface HandInRecord extends DepartureRecord {
  /** Every write of the id beyond `lastSeqs` has a later timestamp. */
  readonly upTo: Stamp;
}

type StoredRecord = DepartureRecord & { readonly upTo?: string | undefined };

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
  if (includesOwn) await waitBriefly(recordHandIn(engine));
  await waitBriefly(release());
}

/** Replaces the record of the previous holder, so that the records do not grow with the starts of peers. */
async function recordHandIn(engine: Engine): Promise<void> {
  await engine.whenApplied();
  const { writerId, linkCount } = engine.inspector;
  const lastSeqs = engine.inspector.listOwnLastSeqs();
  // The peer hands in its id only if it has writes and a link.
  if (lastSeqs.length === 0 || linkCount === 0) return;
  const upTo = stampToText((engine.peekStamp() - 1n) as Stamp);
  await writeRecord(engine, toHandInKey(writerId), { writerId, lastSeqs, upTo });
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
  const writes = Array.from(records, ([witness, record]) =>
    writeRecord(engine, toDepartureKey(witness), record),
  );
  await Promise.all(writes);
}

function writeRecord(engine: Engine, key: string, record: StoredRecord): Promise<void> {
  const expiresAt = Math.ceil(engine.now()) + engine.inspector.retentionMs;
  return engine.writeDespiteRefusal(WRITERS_BUCKET, [{ key, value: JSON.stringify(record), expiresAt }]);
}

/** Returns the record of the witness that starts with `shortId`, unless it is malformed or has expired. */
export function findDeparture(engine: Engine, shortId: string): DepartureRecord | undefined {
  const entry = findEntry(engine, toDepartureKey(shortId));
  return entry && parseRecord(entry);
}

/** Like `findDeparture`, for the hand-in record of a writer id. */
export function findHandIn(engine: Engine, shortId: string): HandInRecord | undefined {
  const entry = findEntry(engine, toHandInKey(shortId));
  if (!entry) return undefined;
  const record = parseRecord(entry);
  const upTo = stampFromText(record?.upTo ?? '');
  if (!record || upTo === undefined) return undefined;
  // Only the write of the record itself takes the clock of the id past `upTo`.
  if (entry.writerId !== record.writerId || entry.stamp <= upTo) return undefined;
  return { ...record, upTo };
}

function findEntry(engine: Engine, prefix: string): Entry | undefined {
  const { view, error } = engine.state;
  if (error) return undefined;
  const [cell] = view.cells(WRITERS_BUCKET, { prefix });
  const entry = cell?.[0];
  const expiresAt = entry?.meta?.expiresAt ?? 0;
  return expiresAt > engine.now() ? entry : undefined;
}

function parseRecord({ value }: Entry): StoredRecord | undefined {
  try {
    return recordSchema.parse(JSON.parse(value ?? ''));
  } catch {
    return undefined;
  }
}
