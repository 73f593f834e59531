import { connect } from '../../../src/client/connect.js';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.js';
import { describeKnownIssue } from './known-issue.js';

describeKnownIssue('whether the byte quota stops touches that follow a large set', true, async () => {
  const peers = new PeerFixture(SECURE);
  try {
    const peer = await peers.open('a', { limits: { token: { bytesPerSecond: 20_000 } } });
    const { token } = await peer.createToken('site', { grants: ['read,write default:*'] });
    const db = await connect(peer.url, { token });
    const written = db.set('key', 'x'.repeat(10_000));
    const touches = Array.from({ length: 20 }, (_, i) => db.touch('key', { ttlMs: 60_000 + i }));
    const outcomes = await Promise.allSettled([written, ...touches]);
    await db.close();
    return outcomes.some(({ status }) => status === 'rejected');
  } finally {
    await peers.close();
  }
});
