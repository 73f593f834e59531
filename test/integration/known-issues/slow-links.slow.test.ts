import type { ConfigInput, Peer } from '../../../src/index.js';
import { afterEach } from '@jest/globals';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { callForValue, connect } from '../../tools/socket-client.js';
import { PeerFixture } from '../../tools/peer-fixture.js';
import { describeKnownIssue } from './known-issue.js';

const BYTES_PER_SECOND = 40_000;
/** Its transfer takes 8 s, twice the timeout of an owner or a host of ephemeral keys. */
const PHOTO = 'x'.repeat(8 * BYTES_PER_SECOND);

const fixture = new PeerFixture();
afterEach(() => fixture.close());

const open = (config: Partial<ConfigInput> = {}): Promise<Peer> =>
  fixture.openWith({ storage: 'memory', gossip: { discovery: false }, ...config });

describeKnownIssue('whether a plain Socket.IO owner survives a long download', true, async () => {
  await using peer = await open();
  await peer.set('photo', PHOTO);
  const proxy = await Proxy.to(peer.port, { noDelay: true });
  try {
    const socket = await connect(`http://127.0.0.1:${proxy.port}`, { transports: ['websocket'] });
    await callForValue(socket, 'set', 'online', true, { ephemeral: true });
    proxy.bytesPerSecond = BYTES_PER_SECOND;
    await Promise.allSettled([callForValue(socket, 'get', 'photo')]);
    const { connected } = socket;
    socket.close();
    return connected;
  } finally {
    await proxy.close();
  }
});

describeKnownIssue('the first key that changes beyond a thin link with a large value', 'photo', async () => {
  await using relay = await open();
  const proxy = await Proxy.to(relay.port, { noDelay: true });
  try {
    await using host = await open({ peers: [proxy.port] });
    await using reader = await open({ peers: [relay.url] });
    await host.set('online', true, { ephemeral: true });
    await eventually('the key has spread', () => reader.has('online'));
    const change = reader.watch().next();
    proxy.bytesPerSecond = BYTES_PER_SECOND;
    await host.set('photo', PHOTO);
    const first = await change;
    return first.done ? undefined : first.value.key;
  } finally {
    await proxy.close();
  }
});
