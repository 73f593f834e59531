import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { cpSync, statSync, symlinkSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { io } from 'socket.io-client';
import { connect } from '../../../src/client/connect.ts';
import { openShared } from '../../../src/index.ts';
import { watchOwner } from '../../../src/node/shared/shared-peer-owner.ts';
import { SharedDirectory } from '../../../src/node/shared/shared-directory.ts';
import { eventually } from '../../tools/eventually.ts';
import { findFreePorts } from '../../tools/ports.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { readOwner, SharedHost } from './shared-host.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const fixture = new PeerFixture();
afterEach(() => fixture.close());

let host: SharedHost;
beforeEach(() => {
  host = new SharedHost();
});
afterEach(() => host.remove());

const errorWith = (code: string, text: string) => ({ code, message: expect.stringContaining(text) });

describe('calls in one process', () => {
  test('share one connection, and close independently', async () => {
    host.configure({ limits: { clients: 1 } });
    const [first, second] = await Promise.all([openShared(host.config), openShared(host.config)]);
    const changes = second.watch();
    await first.close();
    await first.close();
    await expect(first.get('a')).rejects.toMatchObject({ code: 'CLOSED' });
    await second.set('a', 1);
    expect((await changes.next()).value).toMatchObject({ key: 'a' });
    await second.close();
    const peer = await fixture.openWith(host.config);
    await peer.close();
  });
});

describe('the config', () => {
  test('must match that of the owner, until all processes have closed', async () => {
    const db = await openShared(host.config);
    await db.set('kept', 1);
    host.configure({ limits: { clients: 7 }, peers: [1] });
    const refusal = errorWith('CONFIG_INVALID', 'differs in limits.clients, peers');
    await expect(openShared(host.config)).rejects.toMatchObject(refusal);
    await expect(host.open()).rejects.toMatchObject(refusal);
    await db.close();
    const reconfigured = await host.open();
    expect(await reconfigured.get('kept')).toBe(1);
  });

  test('may differ in spelling', async () => {
    host.configure({ peers: [1, 2] });
    const first = await host.open();
    await first.set('a', 1);
    const alias = join(host.dataDir, 'alias');
    symlinkSync(host.dataDir, alias, 'junction');
    host.configure({ peers: [2, 1], dataDir: alias, durability: 'fsync' });
    const second = await host.open();
    expect(await second.get('a')).toBe(1);
  });

  test.each([
    ['storage', { port: 1, storage: 'memory' }],
    ['server', { server: createServer() }],
  ])('is refused if its %s cannot move to another process', async (field, config) => {
    await expect(openShared(config as never)).rejects.toMatchObject(errorWith('CONFIG_INVALID', `${field}:`));
  });

  test('may describe a temporary peer', async () => {
    const member = await fixture.openWith({ ...host.config, dataDir: join(host.dataDir, 'member') });
    host.configure({ temporary: true, peers: [member.url] });
    const first = await host.open();
    const second = await host.open();
    await second.set('before', 1);
    await first.close();
    await second.set('after', 2);
    await second.close();
    expect(await member.getMany(['before', 'after'])).toEqual([1, 2]);
    await member.close();
  });

  test('cannot be shared with Peer.open, and the error names openShared', async () => {
    const peer = await fixture.openWith(host.config);
    await expect(openShared(host.config)).rejects.toMatchObject({
      code: 'IN_USE',
      hint: expect.stringContaining('openShared'),
    });
    await peer.close();
    const db = await openShared(host.config);
    await db.close();
  });
});

describe('access', () => {
  test('to a secure peer needs a token or the secret in the data directory', async () => {
    const [port = 0] = await findFreePorts(1);
    host.configure({ port, host: '0.0.0.0' });
    const first = await host.open();
    const second = await host.open();
    await second.set('a', 1);
    await first.close();
    expect(await second.get('a')).toBe(1);
    await expect(connect(`127.0.0.1:${port}`)).rejects.toMatchObject({ code: 'UNAUTHENTICATED' });
    const groupAndOtherPermissions = statSync(join(host.dataDir, 'shared/owner')).mode & 0o077;
    expect(groupAndOtherPermissions).toBe(0);
    for (const transport of ['websocket', 'polling']) {
      const intruder = io(`http://127.0.0.1:${readOwner(host.dataDir).port}`, {
        transports: [transport],
        reconnection: false,
      });
      await new Promise((resolve) => intruder.once('connect_error', resolve));
    }
  });

  test('never leads to a program that has taken the port of a former owner', async () => {
    const formerOwner = await host.open();
    await formerOwner.close();
    const impostor = createServer((_request, response) => response.flushHeaders()).listen(0, '127.0.0.1');
    await once(impostor, 'listening');
    const record = { ...readOwner(host.dataDir), port: (impostor.address() as AddressInfo).port };
    expect(await watchOwner(record, 10_000, new AbortController().signal)).toEqual({ kind: 'silent' });
    impostor.close();
  });

  test('never leads from a copy of a data directory to the original', async () => {
    const original = await host.open();
    await original.close();
    const copy = join(host.dataDir, 'copy');
    cpSync(join(host.dataDir, 'shared'), join(copy, 'shared'), { recursive: true });
    expect(await new SharedDirectory(copy).readOwner()).toBeUndefined();
  });
});

describe('an owner', () => {
  test('is elected once among simultaneous starts, also if each closes at once', async () => {
    const takeTicket = async (): Promise<number> => {
      const db = await host.open();
      const { value } = await db.bucket('hits').incr('tickets');
      await db.close();
      return value;
    };
    const tickets = await Promise.all(Array.from({ length: 8 }, takeTicket));
    expect(tickets.sort()).toEqual([1, 2, 3, 4, 5, 6, 7, 8]);
  });
});

describe('a process with canOwn: false', () => {
  const options = { canOwn: false, timeoutMs: 300, onWarning: () => undefined };

  test('does not start the peer', async () => {
    const refusal = errorWith('PEER_UNREACHABLE', 'canOwn: false');
    await expect(openShared(host.config, options)).rejects.toMatchObject(refusal);
  });

  test('does not take over, and finds the next owner', async () => {
    const first = await host.open();
    await first.set('a', 1);
    const worker = await openShared(host.config, options);
    await first.close();
    await expect(worker.get('a')).rejects.toMatchObject({ code: 'PEER_UNREACHABLE' });
    await host.open();
    await eventually('the worker reads again', async () => (await worker.get('a')) === 1);
    await worker.close();
  });
});

describe('without a port', () => {
  test('one host keeps its data and its locks across a restart', async () => {
    const path = join(host.dataDir, 'rumeur.json');
    const buckets = { locks: { policy: 'leader', voters: 1 } };
    writeFileSync(path, JSON.stringify({ buckets, log: { level: 'silent' } }));
    for (const expected of [1, 2]) {
      await using db = await openShared(path);
      await db.whenReady();
      const { value } = await db.locks.request('job', () => db.bucket('locks').incr('runs'));
      expect(value).toBe(expected);
    }
  });

  test.each([{ peers: ['web2:3005'] }, { host: '0.0.0.0' }])('%j is refused', async (fields) => {
    const opening = openShared({ ...fields, dataDir: host.dataDir });
    await expect(opening).rejects.toMatchObject(errorWith('CONFIG_INVALID', 'port'));
  });
});
