/** Why a dial failed. `explainLinkFailure` derives the cause and the fix from these texts. */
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
  notReady: 'not ready: the peer is starting, stopping or waiting for its disk (503)',
  notAPeer: 'not a Rumeur peer',
  tooManyLinks: 'too many links',
  certificate: 'certificate not accepted',
  stopped: 'stopped',
} as const;

/** The start of the text of every rejection in the secure handshake. */
export const HANDSHAKE_REFUSAL = 'refused by';
