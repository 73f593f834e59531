/**
 * A peer that leaves for good can no longer confirm a coarse row. So it writes a *departure record*, with the
 * last sequence number of its writer id in each bucket. `LocalWriter` never resumes a writer id that has one.
 */
import * as z from 'zod';
import { waitAtMost } from '../../contract/abort.js';
import { toDepartureKey, type WriterId, WRITERS_BUCKET } from '../../model/base/ids.js';
import { highest } from '../../model/base/intervals.js';
import { getCellKey } from '../../model/cell.js';
import type { Engine } from '../../runtime/engine.js';

const DEPARTURE_TTL_MS = 7 * 24 * 3_600_000;
/** A stalled disk must not keep the peer from stopping. */
const MAX_WRITE_WAIT_MS = 1_000;

const lastSeqsSchema = z.array(z.tuple([z.string(), z.int().positive()]));

export interface DepartureRecord {
  readonly writerId: WriterId;
  readonly lastSeqs: readonly (readonly [bucket: string, seq: number])[];
}

/** The caller must refuse new writes first. It never rejects: without the record, sessions get an error. */
export async function recordDeparture(engine: Engine): Promise<void> {
  const written = writeRecords(engine).catch(() => undefined);
  await waitAtMost(written, MAX_WRITE_WAIT_MS);
}

async function writeRecords(engine: Engine): Promise<void> {
  await engine.whenApplied();
  const { inspector, peerId } = engine;
  const own = inspector.listAnnouncements().find(({ peer }) => peer === peerId);
  const expiresAt = Math.ceil(engine.now()) + DEPARTURE_TTL_MS;
  const announcedIds = own?.writerIds ?? [];
  const writerIds = new Set([inspector.writerId, ...announcedIds]);
  const ops = [...writerIds].map((writerId) => {
    const lastSeqs = engine
      .buckets()
      .map(({ name, vector }) => [name, highest(vector.get(writerId))] as const);
    const value = JSON.stringify(lastSeqs.filter(([, seq]) => seq > 0));
    return { key: toDepartureKey(writerId), value, expiresAt };
  });
  await engine.writeDespiteRefusal(WRITERS_BUCKET, ops);
}

/** Returns the record of the writer id that starts with `shortId`, unless it is malformed or has expired. */
export function findDeparture(engine: Engine, shortId: string): DepartureRecord | undefined {
  const { view, error } = engine.state;
  if (error) return undefined;
  const [cell] = view.cells(WRITERS_BUCKET, { prefix: toDepartureKey(shortId) });
  if (!cell) return undefined;
  const [entry] = cell;
  const expiresAt = entry?.meta?.expiresAt ?? 0;
  if (expiresAt <= engine.now()) return undefined;
  const lastSeqs = parseLastSeqs(entry?.value ?? '');
  const keyPrefix = toDepartureKey('');
  const writerId = getCellKey(cell).slice(keyPrefix.length) as WriterId;
  return lastSeqs && { writerId, lastSeqs };
}

function parseLastSeqs(text: string): DepartureRecord['lastSeqs'] | undefined {
  try {
    return lastSeqsSchema.parse(JSON.parse(text));
  } catch {
    return undefined;
  }
}
