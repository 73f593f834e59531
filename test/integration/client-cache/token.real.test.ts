/** The cache of a client of a secure peer, over real sockets. */
import { afterEach, expect, jest, test } from '@jest/globals';
import { connect } from '../../../src/client/connect.ts';
import { eventually } from '../../tools/eventually.ts';
import { FAST_GOSSIP, PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { getOutcomeCode } from '../../tools/voters.ts';
import { readUntilCached } from './cache-stats.ts';

jest.setTimeout(60_000);
const fixture = new PeerFixture({ gossip: FAST_GOSSIP });
afterEach(() => fixture.close());

test('a token must cover the whole prefix, and its revocation empties the cache', async () => {
  const peer = await fixture.open('a', SECURE);
  const { token } = await peer.createToken('web', { grants: ['read default:page:*'] });
  expect(await getOutcomeCode(connect(peer.url, { token, cache: [{ prefix: 'p' }] }))).toBe('FORBIDDEN');
  const onWarning = jest.fn();
  const db = fixture.track(await connect(peer.url, { token, onWarning, cache: [{ prefix: 'page:' }] }));
  await readUntilCached(db, 'page:1', undefined);
  await peer.revokeToken('web');
  await eventually('the client warns', () => onWarning.mock.calls.length > 0);
  expect(onWarning.mock.calls).toMatchObject([[{ code: 'UNAUTHENTICATED' }]]);
  expect(await getOutcomeCode(db.get('page:1'))).toBe('UNAUTHENTICATED');
});
