import { afterAll, describe, expect, jest, test } from '@jest/globals';
import type { FastifyRequest } from 'fastify';
import { RumeurSessionStore } from '../../../../src/integrations/fastify-session.js';
import { eventually } from '../../../tools/eventually.js';
import { openPair } from '../peer-pair.js';
import { createApp } from './fastify-app.js';

const pair = await openPair();
afterAll(() => pair.close());
const [first, second] = pair.peers;
const laggingStore = new RumeurSessionStore(second, { waitMs: 20_000 });
const reads = jest.spyOn(laggingStore, 'get');
const app = await createApp('11.2', { store: new RumeurSessionStore(first, { waitMs: 0 }) });
const laggingApp = await createApp('11.2', { store: laggingStore });

async function stopReplication(): Promise<void> {
  await pair.sync();
  pair.proxy.partition();
}

const LOGINS: Record<string, (request: FastifyRequest) => Promise<void>> = {
  async 'the whole login'(request) {
    await stopReplication();
    await request.session.regenerate();
    request.session.user = 'ada';
  },
  async 'the save that adds the user'(request) {
    await request.session.regenerate(['cart']);
    await stopReplication();
    request.session.user = 'ada';
  },
  async 'an explicit save before a reload'(request) {
    await request.session.regenerate();
    await stopReplication();
    request.session.user = 'ada';
    await request.session.save();
    await request.session.reload();
    // Otherwise the plugin sends a new visitor no cookie.
    await request.session.save();
  },
  async 'a second regeneration that keeps the user'(request) {
    await request.session.regenerate();
    await stopReplication();
    request.session.user = 'ada';
    await request.session.regenerate(['user']);
  },
};

describe.each([true, false])('the visitor has a session: %s', (hasSession) => {
  test.each(Object.entries(LOGINS))('an in-memory peer waits for %s', async (_name, logIn) => {
    const guest = await app('', (request) => request.session.set('cart', 'a book'));
    const initialCookie = hasSession ? guest.cookie : '';
    const { cookie } = await app(initialCookie, logIn);
    reads.mockClear();
    const followUp = laggingApp(cookie);
    await eventually('the request has reached the store', () => reads.mock.calls.length > 0);
    pair.proxy.heal();
    expect((await followUp).body).toBe('ada');
  });
});
