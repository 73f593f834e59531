import { RumeurError, toRumeurError } from '../model/base/errors.js';
import { Catalog } from '../model/placement/catalog.js';
import type { PeerProfile } from '../protocol/peer-authentication.js';
import { parseInvitation } from '../protocol/invitation.js';
import { dialMember } from './dial-member.js';
import type { Keyring } from './keyring.js';
import type { JoinResult } from '../model/security/join-result.js';

/**
 * Redeems an invitation. It needs neither a store nor a port, so it can run before the peer's first start.
 * @param cluster the expected cluster name, or `null` to accept that of the inviting peer
 * @param hasWrites whether the peer's store has writes in a user bucket
 * @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`,
 *   `CLUSTER_MISMATCH`
 */
export async function join(
  keyring: Keyring,
  invitation: string,
  cluster: PeerProfile['cluster'],
  hasWrites: boolean,
): Promise<JoinResult> {
  const { name, gossip } = keyring.config;
  const invited = {
    ...parseInvitation(invitation),
    maxClockDriftMs: gossip.maxClockDriftMs,
    mustStayAdmin: mustStayAdmin(keyring, hasWrites),
  };
  const { url } = invited;
  if (invited.key === keyring.trustStore.self) {
    throw new RumeurError('ARGUMENT_INVALID', 'this peer created the invitation, so it cannot use it', {
      hint: 'run the "join" command on the new peer',
    });
  }
  try {
    const signal = AbortSignal.timeout(gossip.dialTimeoutMs);
    const { socket, profile } = await dialMember(keyring, {
      url,
      invited,
      signal,
      profile: { name, cluster },
    });
    socket.destroySoon();
    const { members = [], buckets = {} } = profile.welcome ?? {};
    const { state, self } = keyring.trustStore;
    return {
      cluster: profile.cluster ?? keyring.config.cluster.name,
      members: [profile.name, ...members],
      url,
      buckets,
      role: state.isRestricted ? 'member' : 'admin',
      labels: state.getLabels(self),
    };
  } catch (cause) {
    const { code, message, hint = UNREACHABLE_HINT, details } = toRumeurError(cause);
    throw new RumeurError(code, `cannot join at ${url}: ${message}`, { cause, hint, details });
  }
}

/**
 * The admissions and bucket definitions that a peer has signed are valid only while it is an admin. Only an
 * admin replicates the writes in its config buckets.
 */
function mustStayAdmin({ trustStore, config }: Keyring, hasWrites: boolean): boolean {
  const { state } = trustStore;
  if (state.isRestricted) return false;
  if (hasWrites || state.members.size > 0) return true;
  const definitions = new Catalog(state.catalog).list();
  // A bucket from the config has the same id at every peer, so the admins' definition of it takes over.
  return definitions.some(({ name }) => !Object.hasOwn(config.buckets, name));
}

const UNREACHABLE_HINT =
  'check that the inviting peer is running and that its port is reachable from this machine. If the host or port in the invitation is wrong, you can edit it; the invitation is still valid';
