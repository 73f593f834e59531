/** Runs jobs that only emit, as docs/reference/adapters.md advises, in real processes. */
import { afterEach, describe, expect, test } from '@jest/globals';
import { execFile } from 'node:child_process';
import { promisify } from 'node:util';
import { sampleRows } from '../../../tools/long.ts';
import { ROOT } from '../../../tools/markdown.ts';
import { PeerFixture, SECURE } from '../../../tools/peer-fixture.ts';
import { NODE } from '../../../tools/test-peer.ts';
import { AdapterFixture, readNames, readUntilEnd } from './fixture.ts';

const SMALL_EVENTS = 5000;
const LARGE_BYTES = 4_000_000;
const GRANTS = ['read,write @topics:socket.io', 'read,write default:socket.io/*'];
const fixture = new AdapterFixture();
const peers = new PeerFixture();
afterEach(() => fixture.close().finally(() => peers.close()));

/** Returns a peer, and the statements with which a job opens `db` to reach it. */
async function prepare(kind: string) {
  const peer = await peers.open('server', kind === 'a secure peer' ? SECURE : {});
  const config = { port: 0, peers: [peer.url], log: { level: 'silent' } };
  if (kind === 'a client') return { peer, open: `await connect('${peer.url}')` };
  if (kind === 'a promise') return { peer, open: `connect('${peer.url}')` };
  if (kind === 'a secure peer') {
    const { token } = await peer.createToken('job', { grants: GRANTS });
    return { peer, open: `await connect('${peer.url.replace('https:', 'http:')}', { token: '${token}' })` };
  }
  if (kind === 'an embedded peer') {
    const temporary = JSON.stringify({ ...config, storage: 'memory', temporary: true });
    return { peer, open: `await Peer.open(${temporary}); await db.whenReady()` };
  }
  const shared = JSON.stringify({ ...config, dataDir: peers.createFolder() });
  return { peer, open: `await openShared(${shared}); await db.whenReady()` };
}

const runJob = (open: string, rest: string) => {
  const program = `
    import { openShared, Peer } from 'rumeur';
    import { connect } from 'rumeur/client';
    import { createAdapter } from 'rumeur/socket.io';
    import { Server } from 'socket.io';
    const db = ${open};
    const io = new Server({ adapter: createAdapter(db) });
    ${rest}`;
  return promisify(execFile)(NODE, ['--input-type=module', '-e', program], { cwd: ROOT, timeout: 50_000 });
};

const KINDS = ['a client', 'a promise', 'a secure peer', 'an embedded peer', 'a shared peer'];

describe.each([
  ['the database', 'await (await db).close();'],
  ['the server and the database', 'await io.close(); await (await db).close();'],
])('a job that closes %s', (_, ending) => {
  test.each(sampleRows(KINDS, 1))(
    'exits silently and loses no event, with %s',
    async (kind) => {
      const { peer, open } = await prepare(kind);
      const [server] = await fixture.startServers([peer]);
      const client = await fixture.addClient(server);
      const single = await runJob(open, `io.emit('end'); ${ending}`);
      expect(single.stderr).toBe('');
      expect(await readNames(client)).toEqual([]);

      const burst = await runJob(
        open,
        `for (let i = 0; i < ${SMALL_EVENTS}; i++) io.emit('small', i);
        io.emit('text', 'x'.repeat(${LARGE_BYTES}));
        io.emit('bytes', Buffer.alloc(${LARGE_BYTES}, 7));
        io.emit('end');
        ${ending}`,
      );
      expect(burst.stderr).toBe('');
      const values = (await readUntilEnd(client)).map(([, value]) => value);
      expect(Buffer.alloc(LARGE_BYTES, 7).equals(values.pop() as Buffer)).toBe(true);
      expect((values.pop() as string).length).toBe(LARGE_BYTES);
      expect(values).toEqual([...Array(SMALL_EVENTS).keys()]);
      expect(server.errors).toEqual([]);
    },
    120_000,
  );
});
