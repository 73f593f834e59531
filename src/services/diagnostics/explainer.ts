import { Buffer } from 'node:buffer';
import { withoutShadowed } from '../../model/renewals-and-invalidations.ts';
import type { Cell } from '../../model/cell.ts';
import type { Entry } from '../../model/entry.ts';
import { EPHEMERAL_EXPIRY, getHostPeer } from '../../model/ephemeral-keys.ts';
import { type ReadClock, getExpiry, filterVisible, hasValue } from '../../model/ttl.ts';
import { toSetMemberKey } from '../../model/policies/set.ts';
import { stampMillis, stampToText } from '../../model/timestamp.ts';
import type { BucketState } from '../../replica/core/bucket-state.ts';
import { decodeWriteValue, formatWriteId, measureOversizedValue } from '../kv/reads/rows.ts';
import type { ExplainedArrival, ExplainedWrite, ReplacedWrite } from '../../contract/schemas/kv-replies.ts';
import type { Explanation, CurrentWrite } from '../../contract/types/explain-key-result.ts';
import type { Arrival, ProvenanceLog, ReplacedEntry } from './provenance-log.ts';
import { encodeReadContext, type Reader } from '../kv/reads/reader.ts';
import type { Engine } from '../../runtime/engine.ts';

/** The maximum number of members of a set that an explanation lists. */
const MAX_SET_MEMBERS = 100;

type PeerNames = Pick<Engine['inspector'], 'identifyPeer' | 'identifyWriter'>;

function describeValue(
  { policy }: BucketState,
  entry: Entry,
  maxValueBytes: number | undefined,
): Pick<CurrentWrite, 'value' | 'omitted'> {
  const omitted = measureOversizedValue(policy, entry, maxValueBytes);
  if (omitted !== undefined) return { value: '', omitted };
  return { value: decodeWriteValue(policy, entry) };
}

/** Builds the explanation of a key from the store, the provenance log and the member records. */
export class Explainer {
  readonly #reader: Reader;
  readonly #provenance: ProvenanceLog;
  readonly #names: PeerNames;
  readonly #now: ReadClock;

  constructor(reader: Reader, provenance: ProvenanceLog, names: PeerNames, now: ReadClock) {
    this.#reader = reader;
    this.#provenance = provenance;
    this.#names = names;
    this.#now = now;
  }

  explain(bucket: BucketState, key: string, maxValueBytes?: number): Explanation {
    const about = { bucket: bucket.name, key, policy: bucket.policy.name };
    if (bucket.policy.storesSetMembers) return { ...about, ...this.#explainSet(bucket, key) };
    const cell = this.#reader.cell(bucket, key);
    const context = encodeReadContext(bucket, cell);
    return {
      ...about,
      writes: this.#explainCurrent(bucket, bucket.policy.resolve(withoutShadowed(cell)), maxValueBytes),
      replaced: this.#provenance
        .listReplaced(bucket.name, key)
        .map((replacedEntry) => this.#explainReplaced(bucket, replacedEntry)),
      ...(context !== undefined && { context }),
      more: false,
    };
  }

  #explainSet(bucket: BucketState, key: string): Pick<Explanation, 'writes' | 'replaced' | 'more'> {
    const writes: CurrentWrite[] = [];
    const replaced: ReplacedWrite[] = [];
    let count = 0;
    for (const { member, cell } of this.#reader.setMemberCells(bucket, key)) {
      count++;
      if (count > MAX_SET_MEMBERS) return { writes, replaced, more: true };
      writes.push(...this.#explainCurrent(bucket, cell).map((write) => ({ member, ...write })));
      const entries = this.#provenance.listReplaced(bucket.name, toSetMemberKey(key, member));
      replaced.push(
        ...entries.map((replacedEntry) => ({ member, ...this.#explainReplaced(bucket, replacedEntry) })),
      );
    }
    return { writes, replaced, more: false };
  }

  #explainCurrent(bucket: BucketState, cell: Cell, maxValueBytes?: number): CurrentWrite[] {
    const visible = filterVisible(cell, this.#now);
    // Hide TTL renewals that lost a conflict with another write. They have no effect, and would look like
    // deletes in the explanation.
    return withoutShadowed(cell).map((entry) => {
      // The store keeps an expired value for a while, but the value must not be returned to clients.
      const isVisible = visible.includes(entry);
      const content = isVisible ? describeValue(bucket, entry, maxValueBytes) : { value: null };
      const expiresAt = getExpiry(entry);
      const hasTtl = expiresAt < EPHEMERAL_EXPIRY;
      const tags = entry.meta?.tags?.length ?? 0;
      return {
        ...content,
        ...(hasTtl && {
          expiresAt,
          ttlMs: Math.max(0, Math.ceil(expiresAt - this.#now())),
        }),
        ...(tags > 0 && { tags }),
        ...this.#explainOwner(entry),
        ...this.#explainWrite(bucket, entry, this.#provenance.findArrival(bucket.name, entry)),
      };
    });
  }

  #explainOwner(entry: Entry): Pick<ExplainedWrite, 'ephemeral'> {
    const [host] = entry.meta?.owner ?? [];
    if (host === undefined) return {};
    const isHostLive = this.#now.liveHosts?.has(host);
    const hostState = isHostLive ? 'live' : 'unreachable';
    const state = hasValue(entry) ? hostState : 'released';
    return { ephemeral: { host: this.#names.identifyPeer(getHostPeer(host)), state } };
  }

  #explainReplaced(bucket: BucketState, replacedEntry: ReplacedEntry): ReplacedWrite {
    const { preview, bytes, replacedAt, arrival, deletedBy } = replacedEntry;
    // A truncated preview cannot be decoded.
    const isWhole = preview && Buffer.byteLength(preview) === bytes;
    const shown = isWhole ? decodeWriteValue(bucket.policy, { value: preview }) : preview;
    return {
      preview: shown === undefined ? '' : shown,
      bytes,
      replacedAt,
      ...(deletedBy && {
        deletedBy: this.#explainWrite(
          bucket,
          deletedBy,
          this.#provenance.findArrival(bucket.name, deletedBy),
        ),
      }),
      ...this.#explainWrite(bucket, replacedEntry, arrival),
    };
  }

  #explainWrite(
    { policy }: BucketState,
    entry: Pick<Entry, 'writerId' | 'seq' | 'stamp'>,
    arrival: Arrival | undefined,
  ): ExplainedWrite {
    const usesConsensus = policy.usesConsensus;
    const localVia = usesConsensus ? 'committed' : 'written';
    return {
      ...formatWriteId(entry),
      time: usesConsensus ? null : stampMillis(entry.stamp),
      writerId: entry.writerId,
      peer: this.#names.identifyWriter(entry.writerId)(stampToText(entry.stamp)),
      received: arrival ? this.#describeArrival(arrival, localVia) : null,
    };
  }

  #describeArrival({ at, from }: Arrival, via: 'written' | 'committed'): ExplainedArrival {
    return from ? { at, via: from.via, peer: this.#names.identifyPeer(from.peer) } : { at, via };
  }
}
