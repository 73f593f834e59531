import { afterAll, beforeAll, beforeEach, describe, expect, test } from '@jest/globals';
import type { Socket } from 'socket.io-client';
import type { Peer } from '../../../src/index.ts';
import { cli } from '../../tools/test-peer.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { call, connect } from '../../tools/socket-client.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const KEYS = ['a:1', 'a:2', 'b:1'];
const fixture = new PeerFixture();
let peer: Peer;
let socket: Socket;
beforeAll(async () => {
  peer = await fixture.openWith();
  socket = await connect(peer.url);
});
afterAll(() => {
  socket.disconnect();
  return fixture.close();
});
beforeEach(async () => {
  for (const key of KEYS) {
    const options = key.endsWith('1') ? { tags: ['first'] } : {};
    await peer.set(key, 1, options);
  }
});

type Operation = 'clear' | 'invalidate';
type Options = Record<string, string | boolean>;
const listKeys = (): Promise<string[]> => peer.keys().toArray();
const run = (...args: string[]): ReturnType<typeof cli> => cli(['--url', peer.url, ...args]);

async function request(method: string, path: string): Promise<number | string> {
  const response = await fetch(peer.url + path, { method });
  const body = (await response.json()) as { count?: number; code: string };
  return body.count ?? body.code;
}

/**
 * One function per API that runs a bulk delete. Each returns the number of deleted keys, or the error code.
 */
const INTERFACES: Record<string, (operation: Operation, options: Options) => Promise<unknown>> = {
  library: (operation, options) =>
    peer[operation](options).catch((error: unknown) => (error as { code: string }).code),
  events: async (operation, options) => {
    const { value, error } = await call(socket, operation, options);
    return error?.code ?? (value as { count: number }).count;
  },
  HTTP: (operation, options) => {
    const query = Object.entries(options).map(([name, value]) => `${name}=${String(value)}`);
    if (operation === 'clear') return request('DELETE', `/keys?${query.join('&')}`);
    return request('POST', `/invalidate?${query.join('&')}`);
  },
};

describe.each(Object.entries(INTERFACES))('%s', (_name, send) => {
  test.each<[Operation, Options]>([
    ['clear', {}],
    ['clear', { prefix: '' }],
    ['clear', { prefix: '', all: false }],
    ['clear', { from: '' }],
    ['clear', { from: '', to: 'b' }],
    ['invalidate', {}],
    ['invalidate', { prefix: '' }],
    ['invalidate', { tag: '' }],
    ['invalidate', { pattern: '' }],
    ['invalidate', { pattern: '*' }],
    ['invalidate', { tag: 'first', prefix: '' }],
  ])('%s rejects %j and deletes nothing', async (operation, options) => {
    expect(await send(operation, options)).toBe('ARGUMENT_INVALID');
    expect(await listKeys()).toEqual(KEYS);
  });

  test.each<[Operation, Options, string[]]>([
    ['clear', { all: true }, []],
    ['clear', { prefix: '', all: true }, []],
    ['clear', { prefix: 'a:', all: true }, ['b:1']],
    ['invalidate', { all: true }, []],
    ['invalidate', { pattern: '*', all: true }, []],
    ['invalidate', { pattern: '*:2' }, ['a:1', 'b:1']],
    ['invalidate', { tag: 'first', prefix: 'a' }, ['a:2', 'b:1']],
  ])(
    '%s with %j deletes exactly the number of keys that a dry run reports',
    async (operation, options, remaining) => {
      const count = KEYS.length - remaining.length;
      expect(await send(operation, { ...options, dryRun: true })).toBe(count);
      expect(await listKeys()).toEqual(KEYS);
      expect(await send(operation, options)).toBe(count);
      expect(await listKeys()).toEqual(remaining);
    },
  );
});

test.each(['/keys?prefix=&all=', '/peers/127.0.0.1:1?evict='])(
  'DELETE %s does not treat the empty flag value as true',
  async (path) => {
    expect(await request('DELETE', path)).toBe('ARGUMENT_INVALID');
    expect(await listKeys()).toEqual(KEYS);
  },
);

test.each(['clear', 'invalidate'] as const)(
  '%s deletes keys that together exceed the size limit of a batch',
  async (operation) => {
    const [port = 0] = await findFreePorts(1);
    const leader = await fixture.openWith({
      port,
      storage: 'memory',
      leader: { heartbeatMs: 10, electionTimeoutMs: 50 },
      buckets: { default: { policy: 'leader', voters: [port] } },
    });
    try {
      await leader.whenReady();
      // Use control characters to make the keys large: each one takes six bytes when encoded.
      const rows = Array.from({ length: 800 }, (_, i) => [`${i}${'\u0001'.repeat(1_000)}`, 1] as const);
      await leader.setMany(rows.slice(0, 400));
      await leader.setMany(rows.slice(400));
      expect(await leader[operation]({ all: true })).toBe(800);
      expect(await leader.keys().toArray()).toEqual([]);
    } finally {
      await leader.close();
    }
  },
);

describe('command line', () => {
  test.each(['clear', 'invalidate'])('%s needs --all for an empty argument', async (command) => {
    expect(await run(command, '')).toMatchObject({ code: 2, stderr: expect.stringContaining('--all') });
    expect(await run(command, '--all', '--dry-run')).toEqual({
      code: 0,
      stdout: '3\n',
      stderr: 'dry run: nothing was deleted\n',
    });
    expect(await listKeys()).toEqual(KEYS);
    expect(await run(command, '--all')).toEqual({ code: 0, stdout: '3\n', stderr: '' });
    expect(await listKeys()).toEqual([]);
  });

  test.each([
    ['--bucket', 'clear', 'a:'],
    ['--context', 'delete', 'a:1'],
    ['--prefix', 'export', '-'],
    ['--grant', 'token', 'create', 'web'],
  ])('rejects an empty %s', async (option, ...command) => {
    expect(await run(...command, option, '')).toMatchObject({
      code: 2,
      stderr: expect.stringContaining(`${option} must not be empty`),
    });
  });
});
