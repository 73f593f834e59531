import type { KeptData } from '../../contract/schemas/compaction.ts';
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { VersionVector } from '../../model/vector/version-vector.ts';
import { findLeftover, type Leftover } from './find-leftovers.ts';
import type { Replica } from '../../replica/replica.ts';

/** How many keys one step of a survey reads. */
const KEYS_PER_STEP = 64;

export interface SurveyScope {
  /** The buckets to survey. Keys that were written only after these vectors do not count. */
  readonly vectors: ReadonlyMap<BucketName, VersionVector>;
  /** Values that expire after this time do not count. Milliseconds since 1970. */
  readonly startedAt: number;
  /** The members that will soon announce what they have. */
  readonly live: ReadonlySet<PeerId>;
  readonly wallClock: () => number;
}

interface Row extends Pick<KeptData, 'bucket' | 'kind' | 'reason'> {
  count: number;
  readonly awaited: Set<PeerId>;
}

/** Counts the deleted and expired data that the store still holds, by bucket, kind and reason. */
export class KeptDataSurvey {
  /** Whether some of it lacks only the consent of live members. */
  awaitsOnlyLiveMembers = false;
  /** Whether some of it is a value. */
  hasValues = false;
  readonly #replica: Replica;
  readonly #scope: SurveyScope;
  readonly #rows = new Map<string, Row>();

  constructor(replica: Replica, scope: SurveyScope) {
    this.#replica = replica;
    this.#scope = scope;
  }

  /** Reads every key. The store may change between two steps. */
  *run(): Generator<undefined, void> {
    const { core, collector, members } = this.#replica;
    const { vectors, startedAt, wallClock } = this.#scope;
    for (const [name, vector] of vectors) {
      const bucket = core.buckets.get(name);
      if (!bucket) continue;
      const consent = collector.readConsent(bucket, { now: performance.now(), wall: wallClock() });
      let scanned = 0;
      for (const key of core.view.listAllKeys?.(name) ?? []) {
        const cell = core.view.get(name, key);
        const leftover = findLeftover(bucket, cell, consent, members.listActive(), startedAt);
        if (leftover && cell.some((entry) => vector.covers(entry))) this.#add(name, leftover);
        scanned++;
        if (scanned % KEYS_PER_STEP === 0) yield;
      }
    }
  }

  #add(name: BucketName, leftover: Leftover): void {
    const { kind, awaited, isHeld } = leftover;
    const bucket = toUserName(name);
    const reason = findReason(leftover);
    const row = this.#rows.getOrInsertComputed(`${bucket} ${kind} ${reason}`, () => ({
      bucket,
      kind,
      reason,
      count: 0,
      awaited: new Set(),
    }));
    row.count++;
    const absent = awaited.filter((peer) => !this.#scope.live.has(peer));
    // A live member consents within seconds, so it is named only if no other member is awaited.
    for (const peer of absent.length > 0 ? absent : awaited) row.awaited.add(peer);
    if (kind === 'values') this.hasValues = true;
    const isImminent = awaited.length > 0 && absent.length === 0 && !isHeld;
    if (isImminent) this.awaitsOnlyLiveMembers = true;
  }

  list(): KeptData[] {
    const { members } = this.#replica;
    const rows = [...this.#rows].sort(([a], [b]) => (a < b ? -1 : 1));
    return rows.map(([, { awaited, ...row }]) => ({
      ...row,
      waitingFor: Array.from(awaited, (id) => ({ id, name: members.get(id)?.name ?? null })),
    }));
  }
}

function findReason({ awaited, isHeld }: Leftover): KeptData['reason'] {
  if (awaited.length > 0) return 'members';
  return isHeld ? 'consumer' : 'retention';
}
