import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isId, type PeerId } from '../../model/base/ids.ts';
import type { Leadership, QuorumRecoveryResult } from '../../model/consensus/leadership.ts';
import { MAX_VOTERS } from '../../protocol/limits.ts';
import { PEER } from '../../contract/shared-arguments.ts';
import { parseList } from '../../contract/key-value-validation.ts';
import { checkQuorumIsLost } from '../cluster/recovery-checks.ts';
import type { Services } from '../services.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import type { ConsensusBucket } from './consensus-bucket.ts';
import { retry } from '../../plumbing/async/retry.ts';
import { isLibraryClient } from '../call-waits.ts';
import type { Caller } from '../caller.ts';

const RETRY_MS = 100;

/**
 * Replaces the voters of a bucket.
 * @param voters the name, url or id of each voter
 * @returns the leader and the voters after the change is committed
 */
export async function setVoters(
  caller: Caller<'cluster' | 'consensus'>,
  voters: unknown,
  { bucket }: { readonly bucket?: string | undefined },
): Promise<Leadership> {
  const { services, replyWithinMs } = caller;
  const names = parseList(voters, 'peers').map((peer) => String(PEER.parse(peer)));
  if (names.length === 0 || names.length > MAX_VOTERS) {
    throw invalidArgument(`a bucket must have 1 to ${MAX_VOTERS} voters, got ${names.length}`);
  }
  const group = services.consensus.bucket(bucket);
  const peers = names.map((name) => {
    const target = services.cluster.resolvePeer(name);
    if (isId(target)) return target as PeerId;
    throw new RumeurError('NOT_FOUND', `this peer has never been connected to ${quote(name)}`, {
      hint: 'start that peer, then connect to it with addPeer',
    });
  });
  for (const [i, peer] of peers.entries()) {
    const isDuplicate = peers.indexOf(peer) < i;
    if (isDuplicate) throw invalidArgument(`${quote(names[i] as string)} is listed twice as a voter`);
  }
  // A library client sets no deadline for this call, and does not retry it.
  const hasDeadline = replyWithinMs !== undefined && !isLibraryClient(caller);
  if (hasDeadline && !group.isLeaderReady) await group.waitForLeader(replyWithinMs);
  await proposeVoters(group, peers);
  return group.whenReadable(() => group.state.leadership);
}

/** Repeats the proposal while the leader dials a new voter that is outside its partial view. */
async function proposeVoters(group: ConsensusBucket, peers: readonly PeerId[]): Promise<void> {
  await retry(() => group.propose({ do: 'voters', peers }), {
    shouldRetry: ({ details }) => details?.['isDialling'] === true,
    delayMs: RETRY_MS,
    deadline: performance.now() + group.defaultTimeoutMs,
  });
}

interface QuorumRecoveryOptions {
  readonly bucket?: string | undefined;
  readonly acceptDataLoss?: boolean;
  readonly dryRun?: boolean;
}

/**
 * Makes this peer the only voter. As a safeguard, the caller must pass `bucket`, and `acceptDataLoss` unless
 * it is a dry run.
 */
export async function recoverQuorum(
  { cluster, consensus, placement }: Pick<Services, 'cluster' | 'consensus' | 'placement'>,
  { bucket, acceptDataLoss = false, dryRun = false }: QuorumRecoveryOptions,
): Promise<QuorumRecoveryResult> {
  const isConfirmed = acceptDataLoss || dryRun;
  if (bucket === undefined || !isConfirmed) {
    throw invalidArgument(
      'quorum recovery may lose acknowledged writes',
      'if a majority of the voters is permanently lost, confirm the recovery: set the "bucket" option, and set "acceptDataLoss" to true',
    );
  }
  const group = consensus.bucket(placement.resolveOne(bucket));
  checkQuorumIsLost(await cluster.survey(), cluster.peerId, group.name);
  return group.recoverQuorum(dryRun);
}
