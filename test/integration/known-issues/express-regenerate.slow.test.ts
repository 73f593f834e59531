import { afterAll, expect, test } from '@jest/globals';
import express from 'express';
import session from 'express-session';
import { Peer } from '../../../src/index.js';
import { RumeurStore } from '../../../src/integrations/express-session.js';
import { listen } from '../adapters/express-server.js';

const peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
const store = new RumeurStore(peer);
const app = express().use(session({ store, secret: 's', resave: false, saveUninitialized: false }));
app.get('/login', (request, response) => {
  request.session.user = 'ada';
  response.end();
});
app.get('/rotate', async (request, response) => {
  const { user } = request.session;
  // This is the logout of a concurrent request.
  await store.destroy(request.sessionID);
  request.session.regenerate(() => {
    Object.assign(request.session, { user });
    response.end();
  });
});
const server = await listen(app);
afterAll(async () => {
  server.close();
  await peer.close();
});

test.failing(
  'an Express request that copies the user into a regenerated session does not undo a logout',
  async () => {
    const login = await fetch(`${server.url}/login`);
    await login.text();
    const cookie = login.headers.get('set-cookie') ?? '';
    const rotation = await fetch(`${server.url}/rotate`, { headers: { cookie } });
    await rotation.text();
    expect(await store.all()).toEqual([]);
  },
);
