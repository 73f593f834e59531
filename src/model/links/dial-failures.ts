/** The codes of failed dials, and their texts. `explainLinkFailure` derives the cause and the fix from the code. */
export const DIAL_FAILURES = {
  refused: 'connection refused',
  nameUnknown: 'host name not found',
  unreachable: 'host unreachable',
  timeout: 'timed out',
  hungUp: 'connection closed before a response',
  forbidden:
    "rejected by the peer's origin check (403); in that peer's config, add the dialled host name to allowedHosts, or set advertise to this address",
  securityRequired: 'that peer requires security (426), which is off at this peer',
  notSecure: 'the server is not a peer of a secure cluster',
  notMembers: 'the two peers are not members of the same cluster',
  otherClusterName: 'the two peers are configured with different cluster names',
  handshakeRefused: 'refused in the secure handshake',
  keyEvicted: 'refused by the remote peer: the key was permanently evicted',
  otherKeyEvicted: 'refused by this peer: the key was permanently evicted',
  clusterFull: 'the cluster has reached the limit on permanent peers',
  notReady: 'not ready: the peer is starting, stopping or waiting for its disk (503)',
  notAPeer: 'not a Rumeur peer',
  tooManyLinks: 'too many links',
  certificate: 'certificate not accepted',
  stopped: 'stopped',
} as const;

export type DialCode = keyof typeof DIAL_FAILURES;
export const DIAL_CODES = Object.keys(DIAL_FAILURES) as readonly DialCode[];

export interface DialFailure {
  /** The text for the operator. */
  readonly reason: string;
  /** Absent if no code describes the failure. */
  readonly dialCode?: DialCode;
}

export const createDialFailure = (dialCode: DialCode): Required<DialFailure> => ({
  reason: DIAL_FAILURES[dialCode],
  dialCode,
});
