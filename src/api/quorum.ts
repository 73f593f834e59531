import { RumeurError } from '../data/base/errors.js';
import type { Quorum } from '../data/quorum.js';
import type { Given } from './arguments.js';
import type { BucketPolicy } from './bucket-policy.js';
import type { PeerName } from './explanation.js';

/** How long is waited for a quorum, milliseconds, unless told otherwise. */
export const QUORUM_WITHIN_MS = 5_000;

/** Who has a write on the disk. */
export interface Confirmation {
  /** As many as were wanted. */
  readonly isReached: boolean;
  readonly holders: readonly PeerName[];
  /** Of how many peers, those that are away too. */
  readonly members: number;
}

/** How long a write is waited for, and by how many. */
export interface QuorumTerms {
  readonly waitFor?: Quorum;
  readonly timeoutMs?: number;
}

/** Whoever knows who has what. */
interface Witness {
  policyOf(bucket: string): BucketPolicy;
  confirm(bucket: string, dot: string, wanted: Quorum, withinMs: number): Promise<Confirmation>;
}

interface Dotted {
  readonly dot?: string;
  readonly stamp?: string;
}

/**
 * What a write has come to, once enough peers have it on their disks, with who has. Without `waitFor` nobody is asked.
 * @throws RumeurError `QUORUM_NOT_REACHED`: the write stands all the same
 */
export async function withQuorum<W extends Dotted>(
  witness: Witness,
  bucket: string,
  written: W,
  { waitFor, timeoutMs = QUORUM_WITHIN_MS }: Given<QuorumTerms>,
): Promise<W & { readonly heldBy?: readonly PeerName[] }> {
  const { dot, stamp } = written;
  if (waitFor === undefined || dot === undefined) return written;
  // For these a leader's answer is proof enough.
  if ((waitFor === 1 || waitFor === 'majority') && witness.policyOf(bucket) === 'leader') return written;
  const { isReached, holders, members } = await witness.confirm(bucket, dot, waitFor, timeoutMs);
  if (isReached) return { ...written, heldBy: holders };
  const names = holders.map(({ id, name }) => name ?? id).join(', ');
  throw new RumeurError(
    'QUORUM_NOT_REACHED',
    `after ${timeoutMs} ms ${holders.length} of ${members} peers have it on their disks: ${names || 'none'}`,
    {
      hint: 'the write stands and goes on spreading: do not repeat it',
      about: { dot, stamp, heldBy: holders },
    },
  );
}

/** The same for the writes of one commit. Each is waited for, as a peer may have the last without those before. */
export function allWithQuorum<W extends Dotted>(
  witness: Witness,
  bucket: string,
  written: W[],
  terms: Given<QuorumTerms>,
): W[] | Promise<W[]> {
  if (terms.waitFor === undefined) return written;
  return Promise.all(written.map((one) => withQuorum(witness, bucket, one, terms)));
}
