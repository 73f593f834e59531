import { RumeurError } from '../../../model/base/errors.ts';
import { isQuorum } from '../../../model/base/acks.ts';
import type { Quorum } from '../../../model/quorum.ts';
import type { Options } from '../../../contract/shared-options.ts';
import type { MutationResult } from '../../../contract/types/options.ts';
import type { PeerRef } from '../../../contract/schemas/shared-reply-fields.ts';
import type { PolicyCapabilities } from '../../../model/policies/policy.ts';
import { setImmediate as nextTurn } from 'node:timers/promises';
import type { WriterId } from '../../../model/base/ids.ts';
import { type Dot, dotFromText } from '../../../model/vector/dot.ts';
import { VersionVector } from '../../../model/vector/version-vector.ts';
import type { BucketState } from '../../../replica/core/bucket-state.ts';
import type { Reader } from '../reads/reader.ts';
import { DEFAULT_CALL_TIMEOUT_MS, getRemainingMs } from '../../call-waits.ts';
import { describeAbsentPeer, OFFLINE_HINT } from '../../../model/base/absent-peer-hints.ts';

/** The maximum number of cluster members that an error message lists as not having confirmed the write. */
const MAX_NAMED_MEMBERS = 8;

/** The result of waiting for a quorum. `holders` lists the peers that have the write on disk. */
export interface QuorumOutcome {
  /** Whether the requested number of peers has confirmed. */
  readonly isReached: boolean;
  readonly holders: readonly PeerRef[];
  /** The number of members that hold the bucket, including unreachable ones. */
  readonly members: number;
  /** The holders that have not confirmed the write. Empty if the quorum was reached. */
  readonly missing: readonly PeerRef[];
  /** Set if a quorum of zones was not reached: the zones that have confirmed, and those of all holders. */
  readonly zones?: { readonly confirmed: readonly string[]; readonly all: readonly string[] };
}

/** The writes that a quorum must have on disk. */
export interface QuorumTarget {
  /** The version ids of the entries that the call wrote. */
  readonly dots: readonly string[];
  /** Keys whose existing entries must also be on disk, because the result of the call depends on them. */
  readonly keys: readonly string[];
  /**
   * The call's idempotency key. The record for this key must also be on disk, even if the call wrote nothing
   * else.
   */
  readonly idempotencyKey?: string | undefined;
}

/** Determines which peers have stored a write. `KvService` implements this interface. */
interface QuorumSource {
  policy(bucket: string): PolicyCapabilities;
  readBarrier(bucket: string, keys: readonly string[]): Promise<unknown>;
  confirm(bucket: string, target: QuorumTarget, wanted: Quorum, withinMs: number): Promise<QuorumOutcome>;
}

type Versioned = Pick<MutationResult, 'version' | 'timestamp'>;

type Acknowledged<W> = W & { readonly ackedBy?: readonly PeerRef[] };

/** Like `awaitBatchQuorum`, but for a single write. */
export async function awaitQuorum<W extends Versioned>(
  source: QuorumSource,
  bucket: string,
  key: string,
  written: W,
  options: Options,
): Promise<Acknowledged<W>> {
  if (!isQuorum(options.acks)) return written;
  const [confirmed = written] = await awaitBatchQuorum(source, bucket, [{ key }], [written], options);
  return confirmed;
}

/**
 * Waits until the whole commit is on the disks of enough peers to satisfy the `acks` option. Adds the names
 * of those peers to each result. Without a quorum, it returns `written` immediately.
 *
 * Some ops write nothing, such as a repeated delete. For such an op, the function waits until the key's
 * existing entries are on those disks. If the key has no entries, a quorum must still respond.
 * @param written one result for each of `ops`, in order
 * @throws RumeurError `QUORUM_NOT_REACHED`; the write is not undone
 */
export async function awaitBatchQuorum<W extends Versioned>(
  source: QuorumSource,
  bucket: string,
  ops: readonly { readonly key: string }[],
  written: W[],
  options: Options,
): Promise<Acknowledged<W>[]> {
  const { idempotencyKey, acks, timeoutMs = DEFAULT_CALL_TIMEOUT_MS } = options;
  if (!isQuorum(acks)) return written;
  const policy = source.policy(bucket);
  // The reply of a leader already implies a majority.
  if (policy.usesConsensus && acks === 'majority') {
    if (ops.length === 0) await source.readBarrier(bucket, []);
    return written;
  }
  const dots = written.flatMap(({ version }) => version ?? []);
  // Deleting a set writes one entry per set member, but the write result contains only the version of the
  // last entry. For a set, therefore, wait for all entries of the key.
  const keys: string[] = [];
  for (const [i, { key }] of ops.entries()) {
    const wroteNothing = written[i]?.version === undefined;
    if (policy.storesSetMembers || wroteNothing) keys.push(key);
  }
  const confirmation = await source
    .confirm(bucket, { dots, keys, idempotencyKey }, acks, getRemainingMs(options))
    .catch((thrown: unknown) => {
      // `BUCKET_UNAVAILABLE` would make the router or the client repeat the write.
      if (!(thrown instanceof RumeurError) || thrown.code !== 'BUCKET_UNAVAILABLE') throw thrown;
      throw new RumeurError('QUORUM_NOT_REACHED', 'the bucket moved before a quorum confirmed the write', {
        hint: 'the write is applied and keeps replicating: do not repeat it',
        cause: thrown,
      });
    });
  if (confirmation.isReached) return written.map((result) => ({ ...result, ackedBy: confirmation.holders }));
  const firstWrite = written.find(({ version }) => version !== undefined);
  throw buildQuorumError(confirmation, acks, timeoutMs, firstWrite);
}

const formatNames = (names: readonly string[]): string => names.join(', ') || 'none';

function describeProgress({ holders, members, zones }: QuorumOutcome): string {
  if (zones) {
    const { confirmed, all } = zones;
    return `${confirmed.length} of the bucket's ${all.length} zones have the write on disk: ${formatNames(confirmed)}`;
  }
  const names = holders.map(({ id, name }) => name ?? id);
  return `${holders.length} of ${members} peers have the write on disk: ${formatNames(names)}`;
}

function describeMissingPeers({ missing, holders }: QuorumOutcome): string {
  if (missing.length === 0) return 'Run `rumeur <config> status` to list the peers';
  const listed = missing.slice(0, MAX_NAMED_MEMBERS).map(({ id, name }) => `${name ?? 'peer'} (${id})`);
  // Only this peer has the write, so it may be the one that is cut off.
  if (holders.length <= 1) return `No confirmation from ${listed.join(', ')}: ${OFFLINE_HINT}`;
  const onlyId = missing.length === 1 ? missing[0]?.id : undefined;
  return `No confirmation from ${listed.join(', ')}. If a peer is down, ${describeAbsentPeer(onlyId)}`;
}

function buildQuorumError(
  outcome: QuorumOutcome,
  wanted: Quorum,
  timeoutMs: number,
  first: Versioned | undefined,
): RumeurError {
  const { holders, members, zones } = outcome;
  const hints = ['the write is applied at this peer and keeps replicating: do not repeat it'];
  if (zones) hints.push(`The \`zone\` labels of the holders are: ${formatNames(zones.all)}`);
  if (typeof wanted === 'number' && wanted > members) {
    hints.push(`Set \`acks\` to at most ${members} or to "all", or add holders to the bucket`);
  }
  hints.push(describeMissingPeers(outcome));
  return new RumeurError('QUORUM_NOT_REACHED', `after ${timeoutMs} ms, only ${describeProgress(outcome)}`, {
    hint: hints.join('. '),
    details: {
      ...(first && { version: first.version, timestamp: first.timestamp }),
      ackedBy: holders,
      ...(zones && { zones: zones.confirmed }),
    },
  });
}

/** The scan of a set yields to the event loop after this many members. */
const MAX_SET_MEMBERS_PER_TURN = 1_000;

/**
 * Returns the writes that a quorum must have on disk: the new writes, and all existing entries of
 * `target.keys`.
 */
export async function collectDots(
  reader: Reader,
  bucket: BucketState,
  target: QuorumTarget,
): Promise<VersionVector> {
  const dots = new VersionVector();
  const add = ({ writerId, seq }: Dot): void => dots.add(writerId, seq, seq);
  for (const dot of target.dots) add(dotFromText(dot));
  if (target.idempotencyKey !== undefined) reader.readRecords(bucket, target.idempotencyKey).forEach(add);
  for (const key of target.keys) {
    if (bucket.policy.storesSetMembers) dots.merge(await collectSetDots(reader, bucket, key));
    else reader.cell(bucket, key).forEach(add);
  }
  return dots;
}

/**
 * Returns a version vector that includes all writes to the members of a set. A vector of only those writes
 * could be huge, because they can have millions of non-consecutive sequence numbers. Instead, the function
 * finds each writer's lowest and highest sequence number in the set. The result includes all locally known
 * writes in that range.
 */
async function collectSetDots(reader: Reader, bucket: BucketState, key: string): Promise<VersionVector> {
  const spans = new Map<WriterId, [low: number, high: number]>();
  let after: string | undefined;
  for (;;) {
    let count = 0;
    for (const { member, cell } of reader.setMemberCells(bucket, key, after)) {
      for (const { writerId, seq } of cell) {
        const [low, high] = spans.get(writerId) ?? [seq, seq];
        spans.set(writerId, [Math.min(low, seq), Math.max(high, seq)]);
      }
      after = member;
      count++;
      if (count === MAX_SET_MEMBERS_PER_TURN) break;
    }
    if (count < MAX_SET_MEMBERS_PER_TURN) return new VersionVector(spans).intersect(bucket.vector);
    await nextTurn();
  }
}
