import { expect, test } from '@jest/globals';
import { KnownCluster } from '../../../src/client/sessions/known-cluster.js';
import type { ClusterIdentity } from '../../../src/contract/types/peer-report.js';
import { toRumeurError } from '../../../src/model/base/errors.js';

type Fields = Partial<ClusterIdentity>;

const OWN: ClusterIdentity = { name: 'shop', peerIds: ['a', 'b'], isDurable: true, isJoining: false };
const MISMATCH = 'CLUSTER_MISMATCH';

function admit(known: Fields, found: Fields, isOnlyChoice: boolean): string {
  const cluster = new KnownCluster();
  cluster.admit('first', { ...OWN, ...known }, true);
  try {
    cluster.admit('second', { ...OWN, peerIds: ['c'], ...found }, isOnlyChoice);
    return 'ok';
  } catch (thrown) {
    return toRumeurError(thrown).code;
  }
}

test.each<[string, Fields, Fields, string, string]>([
  ['a peer with a common id', {}, { peerIds: ['c', 'b'] }, 'ok', 'ok'],
  ['another name', { isDurable: false }, { name: 'staging', peerIds: ['a'] }, MISMATCH, MISMATCH],
  ['a stranger with the same name', {}, {}, MISMATCH, MISMATCH],
  ['a peer that has not reached its seed', {}, { isJoining: true }, 'ok', 'PEER_UNREACHABLE'],
  ['a restarted in-memory cluster', { isDurable: false }, {}, 'ok', MISMATCH],
  ['a rebuilt cluster', {}, { generation: 'g' }, 'ok', MISMATCH],
  ['a survivor of a rebuild', { generation: 'g' }, { peerIds: ['a'] }, MISMATCH, MISMATCH],
])('a client checks %s', (_case, known, found, asOnlyChoice, otherwise) => {
  expect(admit(known, found, true)).toBe(asOnlyChoice);
  expect(admit(known, found, false)).toBe(otherwise);
});
