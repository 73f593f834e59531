import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { existsSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { Socket } from 'socket.io-client';
import type { PeerInfo } from '../../../src/contract/schemas/status.ts';
import type { ClusterStatus } from '../../../src/contract/schemas/diagnostics.ts';
import { checkHealthIgnoringLoad } from '../../tools/health-findings.ts';
import { type Demo, runDemoWith, startDemo } from '../../tools/demo.ts';
import { eventually } from '../../tools/eventually.ts';
import { cli, Cluster } from '../../tools/test-peer.ts';
import { call, connect } from '../../tools/socket-client.ts';

const SLOW_MS = 90_000;

const isGone = (url: string): Promise<boolean> =>
  fetch(`${url}/livez`).then(
    () => false,
    () => true,
  );

describe('a demo with six peers, the smallest size that is not a full mesh', () => {
  let demo: Demo;
  let first: Socket;
  const getUrl = (peer: number): string => demo.urls[peer - 1] ?? '';
  const runAt = (peer: number, line: string) => cli(['--url', getUrl(peer), ...line.split(' ')]);
  const clusterStatus = async (): Promise<ClusterStatus> =>
    (await call(first, 'clusterStatus')).value as ClusterStatus;
  /** Returns one character for each peer: its number of links, or `-` if it does not respond. */
  const linkCounts = async (): Promise<string> => {
    const { peers } = await clusterStatus();
    return peers.map(({ status }) => status?.links.length ?? '-').join('');
  };
  const untilLinks = (counts: string) => eventually(counts, async () => (await linkCounts()) === counts);

  beforeAll(async () => {
    demo = await startDemo(6);
    first = await connect(getUrl(1));
  }, SLOW_MS);
  afterAll(async () => {
    first.close();
    await demo.stop();
  });

  test('elects a leader, and peers link only to their assigned neighbours', async () => {
    expect((await runAt(2, 'set 12 Ada --bucket seats')).stdout).toBe('OK\n');
    await untilLinks('333333');
    expect((await runAt(4, 'get 12 --bucket seats')).stderr).toContain('BUCKET_UNKNOWN');
    for (const peer of [4, 5, 6]) {
      const listed = await runAt(peer, 'getPeers --json');
      const others = JSON.parse(listed.stdout) as PeerInfo[];
      const states = others.map(({ state }) => state).sort();
      expect(states).toEqual(['alive', 'alive', 'connected', 'connected', 'connected']);
    }
  });

  test('is healthy', async () => {
    await eventually('no check reports a problem', async () => {
      const [headline] = checkHealthIgnoringLoad(await clusterStatus());
      return headline.state === 'sync' || headline.state === 'idle';
    });
  });

  test('allows the origins of its own peers only', async () => {
    const origins = [getUrl(2), getUrl(6).replace('127.0.0.1', 'localhost'), 'http://localhost:1'];
    const responses = await Promise.all(
      origins.map((origin) => fetch(`${getUrl(1)}/keys`, { headers: { origin } })),
    );
    expect(responses.map(({ status }) => status)).toEqual([200, 200, 403]);
  });

  test('keeps running when a peer hangs or is killed externally', async () => {
    const pid = demo.pids[4] as number;
    process.kill(pid, 'SIGSTOP');
    await eventually('the peer stops responding', async () => (await linkCounts())[4] === '-');
    process.kill(pid, 'SIGKILL');
    // Its neighbours, peer2, peer4 and peer6, each lose one link.
    await untilLinks('3232-2');
    expect((await runAt(1, 'fault heal')).stdout).toBe('killed: peer5\n');
  });

  test('keeps a partition across a restart, shows both sides, and heals', async () => {
    await runAt(1, 'fault cut peer5');
    expect((await runAt(1, 'fault start peer5')).stdout).toBe('cut: peer2-peer5, peer4-peer5, peer5-peer6\n');
    await runAt(1, 'fault cut peer4 peer3');
    await runAt(5, 'set city Lyon');
    // peer5 has no links, and peer4 has lost those to peer3 and peer5.
    await untilLinks('322102');
    expect((await runAt(1, 'get city')).code).toBe(1);
    await runAt(5, 'fault heal');
    await untilLinks('333333');
    await eventually('the write has arrived', async () => (await runAt(1, 'get city')).stdout === 'Lyon\n');
  });

  test('delays messages in both directions', async () => {
    await runAt(1, 'fault slow peer1 --by 150ms');
    const before = performance.now();
    expect(await call(first, 'set', 'far', 1, { acks: 2 })).toMatchObject({ ok: true });
    expect(performance.now() - before).toBeGreaterThanOrEqual(300);
  });

  test.each([
    ['cut peer1 peer4', 1, 'peer1 has links to peer2, peer3, peer6'],
    ['cut peer7', 1, 'no peer "peer7"'],
    ['kill peer7', 1, 'no peer "peer7"'],
    ['stop', 2, 'the "stop" fault requires exactly one peer'],
    ['slow --by 3s', 2, 'up to 2000ms'],
    ['burn', 2, 'must be one of cut, slow'],
  ])('rejects fault %s', async (fault, code, text) => {
    expect(await runAt(1, `fault ${fault}`)).toMatchObject({ code, stderr: expect.stringContaining(text) });
  });

  test('rejects a misspelled option instead of cutting all links', async () => {
    const { error } = await call(first, 'fault', { do: 'cut', link: [['peer1', 'peer2']] });
    expect(error?.code).toBe('ARGUMENT_INVALID');
  });

  test('a peer from outside the demo cannot join, and rejects fault injection', async () => {
    const cluster = new Cluster();
    try {
      const real = await cluster.start('real', { port: 0, peers: [getUrl(1)] });
      await eventually('the peer is rejected', () => real.log.includes('CLUSTER_MISMATCH'));
      expect((await runAt(2, `addPeer ${real.url}`)).stderr).toContain('CLUSTER_MISMATCH');
      await runAt(2, `removePeer ${real.url}`);
      expect((await cli(['--url', real.url, 'fault', 'cut'])).stderr).toContain('FORBIDDEN');
    } finally {
      await cluster.stop();
    }
  });

  test('a second demo on the same ports fails with IN_USE', async () => {
    const second = startDemo(1, '--port', new URL(getUrl(1)).port);
    await expect(second).rejects.toThrow(/code 4: .*port \d+ .*IN_USE.*--port/);
  });

  test('responds before killing the peer that received the request, and refuses to kill the last peer', async () => {
    expect((await runAt(6, 'fault kill peer6')).stdout).toContain('killed: peer6');
    const response = await fetch(`${getUrl(5)}/fault`, {
      method: 'POST',
      body: '{"do":"stop","peer":"peer5"}',
    });
    expect(await response.text()).toContain('"stopped"');
    const faults = [4, 3, 2, 1].map((peer) => call(first, 'fault', { do: 'kill', peer: `peer${peer}` }));
    const replies = await Promise.all(faults);
    expect(replies.map(({ ok }) => ok)).toEqual([true, true, true, false]);
    const gone = await Promise.all(demo.urls.map(isGone));
    expect(gone).toEqual([false, true, true, true, true, true]);
  });

  test('exits when its last peer dies, and removes its data', async () => {
    process.kill(demo.pids[0] as number, 'SIGKILL');
    expect((await demo.ended).code).toBe(3);
    expect(existsSync(demo.data)).toBe(false);
  });
});

describe('rumeur demo', () => {
  const data = mkdtempSync(join(tmpdir(), 'rumeur-kept-'));
  let demo: Demo | undefined;
  afterEach(() => demo?.stop());
  afterAll(() => rmSync(data, { recursive: true }));

  test(
    'leaves no peer running after kill -9, and reuses its --data',
    async () => {
      demo = await startDemo(1, '--data', data);
      const [url = ''] = demo.urls;
      await cli(['--url', url, 'set', 'city', 'Lyon']);
      await expect(startDemo(1, '--data', data)).rejects.toThrow(/IN_USE.*--data/);
      await demo.stop('SIGKILL');
      await eventually('the peer has exited', () => isGone(url));
      demo = await startDemo(1, '--data', data);
      expect((await cli(['--url', ...demo.urls, 'get', 'city'])).stdout).toBe('Lyon\n');
      await demo.stop();
      expect((await demo.ended).code).toBe(0);
    },
    SLOW_MS,
  );

  test(
    'adds the origins in RUMEUR_ALLOWED_ORIGINS to its own, and allows no other',
    async () => {
      const page = 'http://localhost:5173';
      demo = await runDemoWith({ RUMEUR_ALLOWED_ORIGINS: `https://app.example, ${page}` }, '2');
      const [first = '', second = ''] = demo.urls;
      const requestFrom = (origin: string) => fetch(`${second}/keys`, { headers: { origin } });
      const response = await requestFrom(page);
      expect(response.status).toBe(200);
      expect(response.headers.get('access-control-allow-origin')).toBe(page);
      expect((await requestFrom(first)).status).toBe(200);
      expect((await requestFrom('http://localhost:1')).status).toBe(403);
    },
    SLOW_MS,
  );

  test(
    'rejects a wildcard in RUMEUR_ALLOWED_ORIGINS',
    async () => {
      const start = async (): Promise<void> => {
        demo = await runDemoWith({ RUMEUR_ALLOWED_ORIGINS: '*' }, '1');
      };
      await expect(start()).rejects.toThrow(/RUMEUR_ALLOWED_ORIGINS.*CONFIG_INVALID/);
    },
    SLOW_MS,
  );

  test.each([
    ['--scenario other', '--scenario must be one of playground, recovery, leader'],
    ['--records 5', '--records cannot be used with --scenario playground'],
    ['4 --scenario leader', 'n cannot be used with --scenario leader'],
    ['--config config1 --port 0', '--port cannot be used with --config'],
  ])('rejects %s', async (words, message) => {
    const stderr = expect.stringContaining(message);
    expect(await cli(['demo', ...words.split(' ')])).toMatchObject({ code: 2, stderr });
  });

  test.each(['0', '13', 'three', '3 --port 65534'])('rejects %s', async (words) => {
    const stderr = expect.stringContaining('must be an integer from');
    expect(await cli(['demo', ...words.split(' ')])).toMatchObject({ code: 2, stderr });
  });
});
