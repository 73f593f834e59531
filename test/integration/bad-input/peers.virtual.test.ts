import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { nanoid } from 'nanoid';
import { PROTOCOL_MAX, PROTOCOL_MIN } from '../../../src/protocol/limits.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster, type TestPeer } from '../../tools/test-peer.ts';
import { FuturePeer } from '../../tools/future-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { RawPeer } from '../../tools/raw-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const NEXT_PROTOCOL = PROTOCOL_MAX + 1;

/** How long the test counts connection attempts, in milliseconds. */
const WATCHED_MS = 2000;
/**
 * The most connection attempts that the test accepts. The default backoff starts at 0.2 s and doubles, with
 * jitter. Without backoff, a peer would dial hundreds of times.
 */
const MAX_DIALS = 12;

let cluster: Cluster;
let peer: TestPeer;
beforeEach(async () => {
  cluster = new Cluster();
  peer = await cluster.start('one', { port: 0 });
  await peer.set('before', 'whole');
});
afterEach(async () => {
  try {
    expect(await peer.get('before')).toBe('whole');
    await peer.set('after', 'alive');
    const errorOrFatal = /"level":(50|60)/;
    expect(peer.log).not.toMatch(errorOrFatal);
  } finally {
    await cluster.stop();
  }
});

const INVALID_ADDRESSES = [
  '',
  ' ',
  'rubbish',
  'localhost',
  'localhost:0',
  '65536',
  '-1',
  'http://',
  'ftp://localhost:1',
  'http://a b:1',
  'http://localhost:1/path',
  'http://user@localhost:1',
  'http://localhost:1?q',
  '::1:3001',
  'http://[::1:1',
  '\u0000:1',
  'x'.repeat(5000),
  `${'a'.repeat(300)}:1`,
];

describe('addPeer and removePeer', () => {
  test('reject garbage as an invalid address or an unknown name', async () => {
    for (const rubbish of INVALID_ADDRESSES) {
      const isPort = /^\d+$/.test(rubbish);
      // A name has up to 64 characters, and no whitespace, slash or colon.
      const isName = !isPort && /^[^\s/:]{1,64}$/.test(rubbish);
      for (const event of ['addPeer', 'removePeer']) {
        const { ok, error } = await peer.call(event, rubbish);
        const code = isName && event === 'removePeer' ? 'NOT_FOUND' : 'ARGUMENT_INVALID';
        expect({ event, rubbish, ok, code: error?.code }).toEqual({ event, rubbish, ok: false, code });
        expect(error?.message.length).toBeLessThan(500);
      }
    }
    expect(await peer.getPeers()).toEqual([]);
  });

  test('reject an unknown address, an unknown id and the peer itself', async () => {
    expect((await peer.call('removePeer', 'localhost:3999')).error).toMatchObject({ code: 'NOT_FOUND' });
    expect((await peer.call('removePeer', nanoid())).error).toMatchObject({ code: 'NOT_FOUND' });
    expect((await peer.call('removePeer', peer.id)).error).toMatchObject({ code: 'ARGUMENT_INVALID' });
    for (const url of [peer.url, peer.url.replace('127.0.0.1', 'localhost')]) {
      expect((await peer.call('addPeer', url)).error).toMatchObject({ code: 'ARGUMENT_INVALID' });
    }
    expect(await peer.getPeers()).toEqual([]);
  });

  test('exit with the documented codes on the command line', async () => {
    const base = ['--url', peer.url];
    expect(await cli([...base, 'addPeer', 'rubbish'])).toMatchObject({
      code: 2,
      stdout: '',
      stderr: expect.stringMatching(/ARGUMENT_INVALID/),
    });
    expect(await cli([...base, 'removePeer', 'localhost:3999'])).toMatchObject({ code: 1, stdout: '' });
  });

  test('do not link a peer to itself through another address', async () => {
    const everywhere = await cluster.start('everywhere', {
      port: 0,
      host: '0.0.0.0',
      security: { mode: 'off' },
    });
    await everywhere.value('addPeer', `http://127.0.0.2:${new URL(everywhere.url).port}`);
    await eventually(
      'the peer recognizes its own address',
      async () => (await everywhere.getPeers()).length === 0,
    );
  });

  test('report an unreachable address as not connected, without affecting other links', async () => {
    const two = await cluster.start('two', { port: 0, peers: [peer.url] });
    const [closed = 0] = await findFreePorts(1);
    await peer.value('addPeer', closed);
    await two.connected(1);
    await two.set('k', 1);
    await eventually('writes arrive', async () => (await peer.get('k')) === 1);
    const peers = await peer.getPeers();
    const unreachable = peers.find(({ url }) => url?.endsWith(`:${closed}`));
    expect(unreachable).toMatchObject({ id: null, rttMs: null });
    expect(unreachable?.state).not.toBe('connected');
  });
});

describe('a peer with another protocol version', () => {
  test('is rejected with a reason when it dials', async () => {
    const raw = await RawPeer.join(peer.url, { protocol: [NEXT_PROTOCOL, NEXT_PROTOCOL] });
    expect(await raw.waitFor('goodbye')).toMatchObject({
      code: 'PROTOCOL_MISMATCH',
      reason: expect.stringMatching(
        `${NEXT_PROTOCOL} to ${NEXT_PROTOCOL}.*${PROTOCOL_MIN} to ${PROTOCOL_MAX}`,
      ),
    });
    await raw.waitForClose();
    await eventually('the mismatch is logged', () => peer.log.includes('PROTOCOL_MISMATCH'));
    expect(await peer.getPeers()).toEqual([]);
  });

  test('is rejected when it is dialled, and is not redialled in a loop', async () => {
    const future = await FuturePeer.listen();
    await peer.value('addPeer', future.url);
    await eventually('the peer has dialled', () => future.dials > 0);
    await new Promise((resolve) => setTimeout(resolve, WATCHED_MS));
    expect(future.dials).toBeLessThan(MAX_DIALS);
    await eventually('the mismatch is logged', () => peer.log.includes('PROTOCOL_MISMATCH'));
    const peers = await peer.getPeers();
    expect(peers.map(({ state }) => state)).not.toContain('connected');
    await future.close();
  });

  test('is accepted if the version ranges overlap', async () => {
    const raw = await RawPeer.join(peer.url, { protocol: [1, NEXT_PROTOCOL] });
    await peer.connected(1);
    raw.destroy();
  });
});
