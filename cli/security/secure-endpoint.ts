import { RumeurError } from '../../src/model/base/errors.js';
import type { Target } from '../target-peer.js';
import { byAuthority, byFingerprint, byOwnCertificate } from './server-verifiers.js';
import { adminTokenOf, authoritiesIn, tokenIn } from './credential-files.js';
import type { Proofs } from './credentials.js';
import { type Check, WaryAgent } from './pinning-agent.js';

/** A token comes only together with what verifies whom it is sent to. */
export interface SafeWay {
  readonly url: string;
  readonly agent: WaryAgent;
  readonly token: string | undefined;
}

/** Always by `https`: peers are listed by `http://`, and speak both at one port. @throws RumeurError */
export function safeWayTo(
  { url: listed, secureConfig }: Target,
  { tokenFile, fingerprint, caFile }: Proofs,
): SafeWay {
  const url = listed.replace(/^http:/, 'https:');
  const given = tokenFile === undefined ? undefined : tokenIn(tokenFile);
  const way = (check: Check, token = given): SafeWay => ({ url, agent: new WaryAgent(check), token });
  if (fingerprint !== undefined && caFile !== undefined)
    throw new RumeurError('ARGUMENT_INVALID', 'both a fingerprint and a CA are to prove the peer', {
      hint: 'leave out one of the two',
    });
  if (fingerprint !== undefined) return way(byFingerprint(url, fingerprint));
  if (caFile !== undefined) return way(byAuthority(url, authoritiesIn(caFile)));
  return secureConfig
    ? way(byOwnCertificate(url, secureConfig), given ?? adminTokenOf(secureConfig))
    : way(byAuthority(url));
}
