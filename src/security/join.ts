import { getDialTimeoutMs } from '../config/config.ts';
import { invalidArgument, RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { PeerProfile } from '../protocol/peer-authentication.ts';
import { parseInvitation, type ParsedInvitation } from '../protocol/invitation.ts';
import { dialMember, type MemberDialOptions } from './dial-member.ts';
import type { Keyring } from './keyring.ts';
import type { JoinResult } from '../model/security/join-result.ts';

/**
 * Redeems an invitation. It needs neither a store nor a port, so it can run before the peer's first start.
 * @param cluster the expected cluster name, or `null` to accept that of the inviting peer. With `null`, the
 *   inviting peer also appends a number to this peer's name if a member has that name.
 * @param merge whether this peer may already belong to another cluster
 * @throws RumeurError `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`,
 *   `CLUSTER_MISMATCH`, `LIMIT_REACHED`, `INVALID_STATE`
 */
export async function join(
  keyring: Keyring,
  invitation: string,
  cluster: PeerProfile['cluster'],
  merge: boolean,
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
    if (!merge) await refuseMerge(keyring, invited, { name, cluster });
    const profile = await runHandshake(keyring, { url, invited, profile: { name, cluster } });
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

/** Dials a member, hangs up, and returns the member's profile. Each step has the time limit of a dial. */
async function runHandshake(
  keyring: Keyring,
  target: Omit<MemberDialOptions, 'signal'>,
): Promise<PeerProfile> {
  const aborter = new AbortController();
  const timer = setTimeout(() => aborter.abort(), getDialTimeoutMs(keyring.config.gossip));
  try {
    const onStep = (): void => void timer.refresh();
    const { socket, profile } = await dialMember(keyring, { ...target, signal: aborter.signal, onStep });
    socket.destroySoon();
    return profile;
  } finally {
    clearTimeout(timer);
  }
}

/** Throws if this peer has a cluster, and the inviter is not a member of it. It does not use the invitation. */
async function refuseMerge(
  keyring: Keyring,
  { url, key }: ParsedInvitation,
  profile: PeerProfile,
): Promise<void> {
  const { state } = keyring.trustStore;
  const names = [...state.trustedKeys.values()];
  if (names.length === 0 || state.isTrusted(key)) return;
  // The inviter may have joined while this peer was offline. An ordinary handshake then proves its membership.
  try {
    await runHandshake(keyring, { url, profile });
  } catch (error) {
    if (toRumeurError(error).details?.['refused'] !== 'stranger') throw error;
    const members = names.slice(0, MAX_LISTED_MEMBERS).map((name) => JSON.stringify(name));
    if (names.length > MAX_LISTED_MEMBERS) members.push('others');
    const message = `this peer belongs to another cluster, with ${members.join(', ')}. Joining would merge the data and the members of both`;
    throw new RumeurError('INVALID_STATE', message, { hint: MERGE_HINT, cause: error });
  }
}

const MAX_LISTED_MEMBERS = 3;

const MERGE_HINT =
  'to start empty, as after the inviting peer was reset, stop this peer, run `rumeur <config> reset --accept-data-loss`, and join again. To merge the clusters, join with --merge (library: { merge: true }). The invitation was not used';

const UNREACHABLE_HINT =
  'check that the inviting peer is running and that its port is reachable from this machine. If the host or port in the invitation is wrong, you can edit it; the invitation is still valid';
