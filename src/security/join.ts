import { RumeurError, toRumeurError } from '../model/base/errors.js';
import type { PeerProfile } from '../protocol/peer-authentication.js';
import { parseInvitation } from '../protocol/invitation.js';
import { dialMember } from './secure-dial.js';
import type { Keyring } from './keyring.js';
import type { JoinResult } from '../model/security/join-result.js';

/**
 * Spends an invitation. It needs neither a store nor a port, so it can be done before a first start.
 * @param cluster `null`: whichever has invited
 * @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`, `CLUSTER_MISMATCH`
 */
export async function join(
  keyring: Keyring,
  invitation: string,
  cluster: PeerProfile['cluster'],
): Promise<JoinResult> {
  const { name, gossip } = keyring.config;
  const invited = { ...parseInvitation(invitation), maxClockDriftMs: gossip.maxClockDriftMs };
  const { url } = invited;
  if (invited.key === keyring.register.self)
    throw new RumeurError('ARGUMENT_INVALID', 'this peer has made that invitation itself', {
      hint: 'run join at the peer that is to come in',
    });
  try {
    const signal = AbortSignal.timeout(gossip.dialTimeoutMs);
    const { socket, card } = await dialMember(keyring, { url, invited, signal, card: { name, cluster } });
    socket.destroySoon();
    const { members = [], buckets = {} } = card.welcome ?? {};
    return {
      cluster: card.cluster ?? keyring.config.cluster.name,
      members: [card.name, ...members],
      url,
      buckets,
    };
  } catch (cause) {
    const { code, message, hint = UNREACHABLE_HINT, details } = toRumeurError(cause);
    throw new RumeurError(code, `cannot join at ${url}: ${message}`, { cause, hint, details });
  }
}

const UNREACHABLE_HINT =
  'is it running, and its port open to this machine? If it is reached at another host or port, write that into the invitation: it is still good';
