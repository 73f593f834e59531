import { World } from '../../../simulator/world.js';
import { connect } from '../../../src/client/connect.js';
import { Peer } from '../../../src/index.js';
import { Proxy } from '../../tools/proxy.js';
import { describeKnownIssue } from './known-issue.js';

const VALUE = 'x'.repeat(500_000);

describeKnownIssue('how often a cluster client uploads a slow write', 1, async () => {
  await using peer = await Peer.open({ port: 0, storage: 'memory', log: { level: 'silent' } });
  const proxy = await Proxy.to(peer.port);
  const db = await connect({ endpoints: [`127.0.0.1:${proxy.port}`], discover: false, timeoutMs: 100_000 });
  try {
    proxy.bytesPerSecond = 100_000;
    await db.set('photo', VALUE);
    return Math.round(proxy.bytes / VALUE.length);
  } finally {
    await db.close();
    await proxy.close();
  }
});

describeKnownIssue('how often a peer with two thin links receives a large write', 1, () => {
  const world = new World(1, { network: { delayMs: [300, 300] } });
  const writer = world.addPeer();
  const other = world.addPeer({ peers: [writer.url] });
  const remote = world.addPeer({ peers: [writer.url, other.url] });
  world.network.getBytesPerMs = (from, to) => ([from, to].includes(remote) ? 8 : Infinity);
  world.run(10_000);
  writer.set('photo', JSON.stringify(VALUE));
  world.run(300_000);
  return Math.round(remote.replica.core.counters.bytesReceived / VALUE.length);
});
