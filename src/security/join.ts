import { getDialTimeoutMs } from '../config/config.js';
import { invalidArgument, RumeurError, toRumeurError } from '../model/base/errors.js';
import type { PeerProfile } from '../protocol/peer-authentication.js';
import { parseInvitation } from '../protocol/invitation.js';
import { dialMember } from './dial-member.js';
import type { Keyring } from './keyring.js';
import type { JoinResult } from '../model/security/join-result.js';

/**
 * Redeems an invitation. It needs neither a store nor a port, so it can run before the peer's first start.
 * @param cluster the expected cluster name, or `null` to accept that of the inviting peer. With `null`, the
 *   inviting peer also appends a number to this peer's name if a member has that name.
 * @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`,
 *   `CLUSTER_MISMATCH`, `LIMIT_REACHED`
 */
export async function join(
  keyring: Keyring,
  invitation: string,
  cluster: PeerProfile['cluster'],
): Promise<JoinResult> {
  const { name, gossip } = keyring.config;
  const invited = {
    ...parseInvitation(invitation),
    maxClockDriftMs: gossip.maxClockDriftMs,
  };
  const { url } = invited;
  if (invited.key === keyring.trustStore.self) {
    throw invalidArgument(
      'this peer created the invitation, so it cannot use it',
      'run the "join" command on the new peer',
    );
  }
  try {
    const signal = AbortSignal.timeout(getDialTimeoutMs(gossip));
    const { socket, profile } = await dialMember(keyring, {
      url,
      invited,
      signal,
      profile: { name, cluster },
    });
    socket.destroySoon();
    const { name: admittedName = name, members = [], buckets = {} } = profile.welcome ?? {};
    const { state, self } = keyring.trustStore;
    return {
      cluster: profile.cluster ?? keyring.config.cluster.name,
      name: admittedName,
      members: [profile.name, ...members],
      url,
      buckets,
      labels: state.getLabels(self),
    };
  } catch (cause) {
    const { code, message, hint = UNREACHABLE_HINT, details } = toRumeurError(cause);
    throw new RumeurError(code, `cannot join at ${url}: ${message}`, { cause, hint, details });
  }
}

const UNREACHABLE_HINT =
  'check that the inviting peer is running and that its port is reachable from this machine. If the host or port in the invitation is wrong, you can edit it; the invitation is still valid';
