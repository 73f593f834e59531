import { RumeurError } from '../../model/base/errors.js';
import { isId, type PeerId } from '../../model/base/ids.js';
import type { Leadership, QuorumRecoveryResult } from '../../model/consensus/leadership.js';
import { MAX_VOTERS } from '../../protocol/limits.js';
import { PEER } from '../../contract/arguments.js';
import { listOf } from '../../contract/values.js';
import type { Services } from '../services.js';
import { quote } from '../../contract/suggest.js';

/** @param given names, urls or ids. @returns how the bucket stands once that is decided */
export async function setVoters(
  service: Services,
  given: unknown,
  { bucket }: { readonly bucket?: string | undefined },
): Promise<Leadership> {
  const names = listOf(given, 'peers').map((one) => String(PEER.parse(one)));
  if (names.length === 0 || names.length > MAX_VOTERS)
    throw new RumeurError('ARGUMENT_INVALID', `a bucket has 1 to ${MAX_VOTERS} voters, not ${names.length}`);
  const group = service.consensus.bucket(bucket);
  const peers = names.map((name) => {
    const target = service.cluster.resolvePeer(name);
    if (isId(target)) return target as PeerId;
    throw new RumeurError('NOT_FOUND', `no peer was met at ${quote(name)}`, {
      hint: 'start it, and link to it with addPeer',
    });
  });
  const twice = names.find((_, i) => peers.indexOf(peers[i] as PeerId) < i);
  if (twice !== undefined)
    throw new RumeurError('ARGUMENT_INVALID', `${quote(twice)} is named twice as a voter`);
  await group.propose({ do: 'voters', peers });
  return group.whenReadable(() => group.leadership);
}

/** Nothing is guessed here: neither the bucket, nor that it is meant. */
export function recoverQuorum(
  service: Services,
  { bucket, acceptDataLoss }: { readonly bucket?: string | undefined; readonly acceptDataLoss?: boolean },
): Promise<QuorumRecoveryResult> {
  if (bucket !== undefined && acceptDataLoss === true)
    return service.consensus.bucket(bucket).recoverQuorum();
  throw new RumeurError('ARGUMENT_INVALID', 'quorum recovery may lose acknowledged writes', {
    hint: 'if a majority of its voters is gone for good, say so with the options bucket and acceptDataLoss',
  });
}
