import { afterAll, expect, jest, test } from '@jest/globals';
import { RumeurSessionStore } from '../../../../src/integrations/fastify-session.js';
import { eventually } from '../../../tools/eventually.js';
import { openVoters } from '../../../tools/voters.js';
import { PeerFixture } from '../../../tools/peer-fixture.js';
import { openPair } from '../peer-pair.js';
import { createApp, logIn } from './fastify-app.js';

const pair = await openPair();
const fixture = new PeerFixture();
afterAll(() => fixture.close());

afterAll(() => pair.close());
const [first, second] = pair.peers;
const laggingStore = new RumeurSessionStore(second, { waitMs: 20_000 });
const reads = jest.spyOn(laggingStore, 'get');
const app = await createApp({ store: new RumeurSessionStore(first, { waitMs: 0 }) });
const laggingApp = await createApp({ store: laggingStore });

test('a request waits for a new session that has not reached its peer', async () => {
  await pair.sync();
  pair.proxy.partition();
  const { cookie } = await app('', (request) => request.session.set('user', 'ada'));
  const followUp = laggingApp(cookie);
  await eventually('the request has reached the store', () => reads.mock.calls.length > 0);
  pair.proxy.heal();
  expect((await followUp).body).toBe('ada');
});

test('with linearizable reads, the login of a guest takes effect at every peer at once', async () => {
  const peers = await openVoters(fixture);
  const options = { consistency: 'linearizable', waitMs: 0 } as const;
  try {
    const appA = await createApp({ store: new RumeurSessionStore(peers[0], options) });
    const appB = await createApp({ store: new RumeurSessionStore(peers[1], options) });
    const guest = await appB('', (request) => request.session.set('cart', 'a book'));
    const { cookie } = await appA(guest.cookie, logIn);
    expect((await appB(cookie)).body).toBe('ada');
  } finally {
    await Promise.all(peers.map((peer) => peer.close()));
  }
});
