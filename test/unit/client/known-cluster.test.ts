import { expect, test } from '@jest/globals';
import { KnownCluster } from '../../../src/client/sessions/known-cluster.ts';
import type { ClusterIdentity } from '../../../src/contract/types/peer-report.ts';
import { toRumeurError } from '../../../src/model/base/errors.ts';

type Fields = Partial<ClusterIdentity>;

const OWN: ClusterIdentity = { name: 'shop', peerIds: ['a', 'b'], isDurable: true, isJoining: false };
const MISMATCH = 'CLUSTER_MISMATCH';

/** Connects a client to two peers in turn. Returns 'ok' if it accepts the second, or else the error code. */
function admit(first: Fields, second: Fields, { isOnlyChoice }: { isOnlyChoice: boolean }): string {
  const cluster = new KnownCluster();
  const wasOnlyChoice = true;
  cluster.admit('first', { ...OWN, ...first }, wasOnlyChoice);
  try {
    cluster.admit('second', { ...OWN, peerIds: ['c'], ...second }, isOnlyChoice);
    return 'ok';
  } catch (thrown) {
    return toRumeurError(thrown).code;
  }
}

test.each<[name: string, first: Fields, second: Fields, asOnlyChoice: string, otherwise: string]>([
  ['a peer with a common id', {}, { peerIds: ['c', 'b'] }, 'ok', 'ok'],
  ['another name', { isDurable: false }, { name: 'staging', peerIds: ['a'] }, MISMATCH, MISMATCH],
  ['a stranger with the same name', {}, {}, MISMATCH, MISMATCH],
  ['a peer that has not reached its seed', {}, { isJoining: true }, 'ok', 'PEER_UNREACHABLE'],
  ['a restarted in-memory cluster', { isDurable: false }, {}, 'ok', MISMATCH],
  ['a rebuilt cluster', {}, { generation: 'g' }, 'ok', MISMATCH],
  ['a survivor of a rebuild', { generation: 'g' }, { peerIds: ['a'] }, MISMATCH, MISMATCH],
])('a client checks %s', (_case, first, second, asOnlyChoice, otherwise) => {
  expect(admit(first, second, { isOnlyChoice: true })).toBe(asOnlyChoice);
  expect(admit(first, second, { isOnlyChoice: false })).toBe(otherwise);
});
