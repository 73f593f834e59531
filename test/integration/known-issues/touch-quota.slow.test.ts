import { PeerFixture, SECURE } from '../../tools/peer-fixture.js';
import { call, connect } from '../../tools/socket-client.js';
import { describeKnownIssue } from './known-issue.js';

describeKnownIssue('whether the byte quota stops touches that follow a large set', true, async () => {
  const peers = new PeerFixture(SECURE);
  try {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 20_000 } } });
    const { token } = await peer.createToken('site', { grants: ['read,write default:*'] });
    // A library client would wait for the `set` before it sends a `touch` of the same key.
    const socket = await connect(peer.url, { auth: { token }, transports: ['polling'] });
    // While this request is in flight, the next calls gather in one request.
    socket.emit('whoami');
    const written = call(socket, 'set', 'key', 'x'.repeat(10_000));
    const touches = Array.from({ length: 20 }, (_, i) => call(socket, 'touch', 'key', { ttlMs: 60_000 + i }));
    const replies = await Promise.all([written, ...touches]);
    socket.close();
    return replies.some(({ error }) => error?.code === 'RATE_LIMITED');
  } finally {
    await peers.close();
  }
});
