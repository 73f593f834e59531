/**
 * Classifies a failed link. `addPeer`, `getPeers`, `doctor` and the log all report this result.
 *
 * In the texts, "this peer" dials "that peer". `rumeur <config>` starts a command for this peer, and
 * `rumeur <its config>` one for that peer. The CLI replaces both with what the user would type. A fix lists
 * every step up to a working link, separated by semicolons. The CLI prints each on a line of its own.
 */
import {
  describeAbsentPeer,
  OFFLINE_HINT,
  OTHER_START_OVER_HINT,
  START_OVER_HINT,
} from '../base/absent-peer-hints.ts';
import { isLoopbackUrl } from '../base/address-checks.ts';
import { DEMO_CLUSTER, STOP_DEMO_HINT } from '../base/demo-cluster.ts';
import { DIAL_FAILURES, type DialFailure } from './dial-failures.ts';
import { quoteArgument } from '../base/quote-argument.ts';

const REFUSALS = [
  'INVITATION_NEEDED',
  'CLUSTER_MISMATCH',
  'GENERATION_MISMATCH',
  'LIMIT_REACHED',
  'PEER_REFUSED',
] as const;
export const LINK_FAILURE_CAUSES = ['PEER_UNREACHABLE', 'LOOPBACK_ONLY', 'DNS_FAILED', ...REFUSALS] as const;

export const DNS_FIX = 'correct the name in the config, add its DNS record, or check /etc/resolv.conf';
const SET_HOST = 'set host to "0.0.0.0"';
const SET_SECURITY = 'set security.mode to "required"';
/** A secure peer refuses the peers whose security is still off. */
const REPEAT_AT_OTHERS =
  'this disconnects each other peer whose security is off, until it gets the same change and an invitation';

/** What the dialling peer has observed. */
export interface FailedLink extends DialFailure {
  /** The code of the `goodbye` message. Absent if the dial itself failed. */
  readonly code?: string;
  /** Set if the two peers have no protocol version in common: the id of that peer, or else its address. */
  readonly incompatiblePeer?: string;
}

interface LinkEnds {
  /** Whether the dialling peer reaches no other peer. */
  readonly isOffline?: boolean;
  /** The address of that peer, if it has one. */
  readonly url: string | null;
  /** The id of that peer, unless it was never seen. */
  readonly peer?: string | undefined;
  /** The address that this peer advertises, if any. */
  readonly ownUrl: string | null;
  /** Whether this peer already forms a secure cluster with others. */
  readonly hasMembers?: boolean;
  /** Whether security is on at this peer. If it is absent, a fix does not go beyond reaching that peer. */
  readonly isSecure?: boolean | undefined;
}

export interface LinkFailure {
  readonly cause: (typeof LINK_FAILURE_CAUSES)[number];
  readonly message: string;
  readonly fix: string;
}

/** Whether that peer is running, and one of the two rejects the link. */
export const isRefusal = ({ cause }: LinkFailure): boolean => REFUSALS.some((refusal) => refusal === cause);

export function explainLinkFailure(failed: FailedLink, ends: LinkEnds): LinkFailure {
  const { code, reason } = failed;
  if (code === 'EVICTED') return { ...explainRefusal(reason), fix: START_OVER_HINT };
  if (code === undefined) return explainFailedDial(failed, ends);
  if (code === 'CLUSTER_MISMATCH') return explainOtherCluster(reason, ends);
  if (code === 'UNRELATED_CLUSTER') return explainUnrelatedCluster(reason, ends);
  if (code === 'GENERATION_MISMATCH') return explainGenerationMismatch(reason);
  if (code === 'TIMEOUT') return explainUnreachable(reason, ends);
  return explainRefusal(reason);
}

function explainFailedDial({ dialCode, reason }: DialFailure, ends: LinkEnds): LinkFailure {
  if (dialCode === 'nameUnknown') return { cause: 'DNS_FAILED', message: reason, fix: DNS_FIX };
  if (dialCode === 'refused') return explainClosedPort(ends);
  if (dialCode === 'timeout' || dialCode === 'unreachable') return explainSilence(reason, ends);
  if (dialCode === 'securityRequired') return explainSecurityOffHere(ends);
  if (dialCode === 'notSecure') return explainSecurityOffThere(ends);
  if (dialCode === 'notMembers') return explainNotMembers(ends);
  if (dialCode === 'otherClusterName') return explainOtherCluster(DIAL_FAILURES.otherClusterName, ends);
  if (dialCode === 'keyEvicted') return { ...explainRefusal(DIAL_FAILURES[dialCode]), fix: START_OVER_HINT };
  if (dialCode === 'otherKeyEvicted') {
    return { ...explainRefusal(DIAL_FAILURES[dialCode]), fix: OTHER_START_OVER_HINT };
  }
  if (dialCode === 'clusterFull') return { ...explainRefusal(reason), cause: 'LIMIT_REACHED' };
  if (dialCode === 'handshakeRefused' || dialCode === 'forbidden') return explainRefusal(reason);
  return explainUnreachable(reason, ends);
}

const formatAddress = (url: string | null): string => (url === null ? '<address>' : quoteArgument(url));

const isOtherMachine = ({ url }: LinkEnds): boolean => url !== null && !isLoopbackUrl(url);

/** Whether that peer cannot dial this one, because this one listens on loopback. */
const listensOnLoopback = (ends: LinkEnds): boolean =>
  isOtherMachine(ends) && ends.ownUrl !== null && isLoopbackUrl(ends.ownUrl);

/** A peer that has been part of the cluster has most likely stopped. Another one may never have been set up. */
const isFirstContact = (ends: LinkEnds): boolean => ends.peer === undefined && isOtherMachine(ends);

/** From another machine, a peer that listens on loopback looks exactly like a stopped one. */
function explainClosedPort(ends: LinkEnds): LinkFailure {
  if (!isFirstContact(ends)) return explainUnreachable(DIAL_FAILURES.refused, ends);
  const remark = listensOnLoopback(ends) ? '. This peer listens on loopback only' : '';
  return {
    cause: 'LOOPBACK_ONLY',
    message: `${DIAL_FAILURES.refused}: that peer listens on loopback only, or is not running${remark}`,
    fix: listSetupSteps(ends).join('; '),
  };
}

/** A firewall that drops packets also hides whether that peer listens on loopback. */
function explainSilence(message: string, ends: LinkEnds): LinkFailure {
  const { url } = ends;
  if (url === null || !isFirstContact(ends)) return explainUnreachable(message, ends);
  const { port, protocol } = new URL(url);
  const defaultPort = protocol === 'https:' ? '443' : '80';
  const steps = [
    `check the address, and open its port (TCP ${port || defaultPort}) in the firewall of that machine`,
    ...listSetupSteps(ends),
    `if the address is wrong, run \`rumeur <config> removePeer ${formatAddress(url)}\` instead`,
  ];
  return { cause: 'PEER_UNREACHABLE', message, fix: steps.join('; ') };
}

/** Lists the steps that link this peer to one that has the default config, on another machine. */
function listSetupSteps(ends: LinkEnds): string[] {
  const openThere = `at that peer, ${SET_HOST} and start it again`;
  const openHere = `at this peer, ${SET_HOST} and restart it`;
  if (ends.isSecure === undefined) return [openThere];
  if (ends.isSecure) {
    const admit = `unless that peer is a member or has the cluster secret, ${describeInvitation(ends)}`;
    return listensOnLoopback(ends) ? [openThere, openHere, admit] : [openThere, admit];
  }
  // A host other than loopback turns security on.
  if (listensOnLoopback(ends)) return [openThere, openHere, describeInvitation(ends), REPEAT_AT_OTHERS];
  return [
    `at that peer, ${SET_HOST}, set security.mode to "off" as at this peer (anyone on the network can then read and write) and start it again`,
  ];
}

function explainSecurityOffHere(ends: LinkEnds): LinkFailure {
  const isLoopbackOnly = listensOnLoopback(ends);
  const settings = isLoopbackOnly ? `${SET_HOST}, ${SET_SECURITY}` : SET_SECURITY;
  const remark = isLoopbackOnly ? '. This peer listens on loopback only' : '';
  return {
    cause: 'INVITATION_NEEDED',
    message: DIAL_FAILURES.securityRequired + remark,
    fix: `at this peer, ${settings} and restart it; ${describeInvitation(ends)}; ${REPEAT_AT_OTHERS}`,
  };
}

const explainSecurityOffThere = (ends: LinkEnds): LinkFailure => ({
  cause: 'INVITATION_NEEDED',
  message: 'this peer requires security, but that peer has security off, or is another kind of server',
  // That peer has no secure cluster, so it is the newcomer even before this peer has members.
  fix: `at that peer, ${SET_SECURITY} and restart it; ${describeInvitation({ ...ends, hasMembers: true })}; ${REPEAT_AT_OTHERS}`,
});

const explainNotMembers = (ends: LinkEnds): LinkFailure => ({
  cause: 'INVITATION_NEEDED',
  message: DIAL_FAILURES.notMembers,
  // The handshake reveals the cluster name only to a member.
  fix: `${describeInvitation(ends)}. This merges their data. Alternatively, give both the same cluster.secretFile; only if join reports CLUSTER_MISMATCH, restart the new peer with the cluster.name of the other and an empty dataDir, and invite it again`,
});

/** A cluster invites the newcomer, provided that the newcomer can dial it. */
function describeInvitation(ends: LinkEnds): string {
  if (ends.hasMembers && !listensOnLoopback(ends)) {
    return 'run `rumeur <config> invite` here, then `rumeur <its config> join` there and paste the invitation';
  }
  return 'run `rumeur <its config> invite` there, then `rumeur <config> join` here and paste the invitation';
}

function explainOtherCluster(message: string, { url }: LinkEnds): LinkFailure {
  // eslint-disable-next-line rumeur/no-error-text -- A `goodbye` has no field for the two cluster names.
  const isDemo = message.includes(`'${DEMO_CLUSTER}'`);
  const fix = `if the address is wrong, run \`rumeur <config> removePeer ${formatAddress(url)}\`. Otherwise restart the new peer with the cluster.name of the other and an empty dataDir`;
  return { cause: 'CLUSTER_MISMATCH', message, fix: isDemo ? STOP_DEMO_HINT : fix };
}

const explainUnrelatedCluster = (message: string, { url }: LinkEnds): LinkFailure => ({
  cause: 'CLUSTER_MISMATCH',
  message,
  fix: `to keep the clusters apart, start the former neighbour at another address, or run \`rumeur <config> removePeer ${formatAddress(url)}\` if it is gone. To merge them, run \`rumeur <config> addPeer ${formatAddress(url)}\``,
});

export const explainGenerationMismatch = (message: string): LinkFailure => ({
  cause: 'GENERATION_MISMATCH',
  message,
  fix: 'save any newer writes of the peer with the unwanted data, then start it with an empty data directory',
});

/** For a peer that cannot be dialled, but that a neighbour hears from. */
export const explainIndirectPeer = (failure: LinkFailure): LinkFailure => ({
  ...failure,
  fix: 'that peer is running, and replicates through other peers. For a direct link, set its "advertise" to a reachable address, and open its port',
});

/** Each of the remaining refusals states its own reason. */
const explainRefusal = (message: string): LinkFailure => ({
  cause: 'PEER_REFUSED',
  message,
  fix: 'remove that cause, then check the link with `rumeur <config> getPeers`',
});

function explainUnreachable(message: string, { url, peer, isOffline }: LinkEnds): LinkFailure {
  if (peer !== undefined && isOffline) return { cause: 'PEER_UNREACHABLE', message, fix: OFFLINE_HINT };
  const addressFix = `check the address, start that peer and open its port. To forget the address, run \`rumeur <config> removePeer ${formatAddress(url)}\``;
  const fix = peer === undefined ? addressFix : describeAbsentPeer(peer);
  return { cause: 'PEER_UNREACHABLE', message, fix };
}
