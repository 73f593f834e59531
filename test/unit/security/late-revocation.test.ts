import { expect, test } from '@jest/globals';
import { dial, listen } from '../../../src/protocol/peer-authentication.ts';
import { Invitations } from '../../../src/security/invitations.ts';
import {
  buildHandshakeContext,
  createTrustStore,
  runHandshake,
} from '../../simulation/security/handshake.ts';

test('a revocation during the handshake keeps the dialer out', () => {
  const inviter = createTrustStore('inviter');
  const joiner = createTrustStore('joiner');
  const invitations = new Invitations(Date.now);
  const { secret, id } = invitations.issue(60_000, 5, {});
  // The listener reads the labels after it has accepted the secret, and before it waits for the profile.
  const getLabels = (): Record<string, string> => {
    invitations.revoke(id);
    return {};
  };
  const invited = { url: 'http://inviter:1', key: inviter.self, secret, maxClockDriftMs: 1 };
  const dialer = dial(buildHandshakeContext(joiner), invited);
  const listener = listen(buildHandshakeContext(inviter), {
    redeem: invitations.redeem,
    getLabels,
    buckets: {},
  });
  expect(() => runHandshake(dialer, listener)).toThrow('revoked');
  expect(inviter.state.isTrusted(joiner.self)).toBe(false);
});
