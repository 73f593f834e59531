import { io } from 'socket.io-client';
import { connect } from '../../../src/client/connect.js';
import { Peer } from '../../../src/index.js';
import { eventually } from '../../tools/eventually.js';
import { Proxy } from '../../tools/proxy.js';
import { startBank } from '../transactions/remote-bank.js';
import { describeKnownIssue } from './known-issue.js';

const VALUE = 'x'.repeat(500_000);
const CONFIG = {
  port: 0,
  storage: 'memory',
  gossip: { discovery: false },
  log: { level: 'silent' },
} as const;

describeKnownIssue('how often a cluster client uploads a slow write', 1, async () => {
  await using peer = await Peer.open(CONFIG);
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

describeKnownIssue(
  'whether a plain Socket.IO client stays connected during a slow download',
  true,
  async () => {
    await using peer = await Peer.open(CONFIG);
    await peer.set('photo', VALUE);
    const proxy = await Proxy.to(peer.port);
    const socket = io(`http://127.0.0.1:${proxy.port}`, { transports: ['websocket'], reconnection: false });
    try {
      await socket.emitWithAck('set', 'online', true, { ephemeral: true });
      proxy.bytesPerSecond = 50_000;
      await Promise.allSettled([socket.emitWithAck('get', 'photo')]);
      return socket.connected && (await peer.has('online'));
    } finally {
      socket.close();
      await proxy.close();
    }
  },
);

describeKnownIssue('the first change while a large value delays relayed heartbeats', 'photo', async () => {
  await using host = await Peer.open(CONFIG);
  await using relay = await Peer.open({ ...CONFIG, peers: [host.url] });
  const proxy = await Proxy.to(relay.port);
  await using remote = await Peer.open({ ...CONFIG, peers: [proxy.port] });
  try {
    await host.set('online', true, { ephemeral: true });
    await eventually('the key has spread', () => remote.has('online'));
    const next = remote.watch().next();
    proxy.bytesPerSecond = 50_000;
    await relay.set('photo', VALUE);
    const change = await next;
    return change.done ? undefined : change.value.key;
  } finally {
    await proxy.close();
  }
});

describeKnownIssue(
  'the outcome of a transaction whose values take 2 s to transfer',
  'fulfilled',
  async () => {
    await using bank = await startBank(0);
    bank.proxy.bytesPerSecond = VALUE.length / 2;
    const [outcome] = await Promise.allSettled([bank.commit(VALUE)]);
    return outcome.status;
  },
);
