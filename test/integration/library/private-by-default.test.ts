/** Tests the invariant "Private by default" for the ports of an embedded peer. */
import { afterEach, describe, expect, jest, test } from '@jest/globals';
import { randomUUID } from 'node:crypto';
import { once } from 'node:events';
import { createServer } from 'node:http';
import { Server as NetServer } from 'node:net';
import { join } from 'node:path';
import { withKeyring } from '../../../cli/security/with-keyring.ts';
import { connect } from '../../../src/client/connect-node.ts';
import { loadConfig } from '../../../src/config/load-config.ts';
import { type AttachedServerConfig, type ConfigInput, openShared, Peer } from '../../../src/index.ts';
import { eventuallyPasses } from '../../tools/eventually.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { readOwner } from '../shared/shared-host.ts';

const QUIET = { log: { level: 'silent' } } as const;

const fixture = new PeerFixture();
afterEach(async () => {
  jest.restoreAllMocks();
  await fixture.close();
});

const createSecret = () => ({ secretFile: fixture.write('secret', randomUUID()) });
const errorWithHint = (code: string, hint: string) => ({ code, hint: expect.stringContaining(hint) });

describe('a peer on a shared server', () => {
  async function share(config: Omit<AttachedServerConfig, 'server'> = {}): Promise<Peer> {
    const server = fixture.track(createServer((_request, response) => response.end('the app')));
    await once(server.listen(0, '127.0.0.1'), 'listening');
    return fixture.openWith({ dataDir: join(fixture.folder, 'app'), ...config, server });
  }

  test.each(['disk', 'memory'] as const)('on %s serves a local client only with a token', async (storage) => {
    const peer = await share({ storage });
    await peer.set('session:ada', 'logged in');
    for (const path of ['entries', 'key/session:ada', 'status', 'metrics', 'changes?since=start']) {
      const response = await fetch(`${peer.url}/rumeur/${path}`);
      expect(response.status).toBe(401);
    }
    expect((await fetch(`${peer.url}/rumeur/node-summary`)).ok).toBe(false);
    expect((await fetch(`${peer.url}/rumeur/key/planted`, { method: 'PUT', body: '1' })).status).toBe(401);
    const readAnonymously = async () => fixture.track(await connect(peer.url)).get('session:ada');
    await expect(readAnonymously()).rejects.toMatchObject(errorWithHint('UNAUTHENTICATED', 'createToken'));

    const { token } = await peer.createToken('web', { grants: ['read default:*'] });
    const client = fixture.track(await connect(peer.url, { token }));
    expect(await client.get('session:ada')).toBe('logged in');
  });

  test('refuses a peer without a credential, which learns the remedy', async () => {
    const peer = await share();
    await peer.set('session:ada', 'logged in');
    const stranger = await fixture.open('stranger', { peers: [peer.url] });
    await eventuallyPasses('the stranger is refused', async () => {
      const [seed] = await stranger.getPeers();
      expect(seed?.failure?.fix).toContain('security.mode');
    });
    expect(await stranger.get('session:ada')).toBeUndefined();
  });

  test('needs a credential for its seeds', async () => {
    const cluster = createSecret();
    const seed = await fixture.open('seed', { cluster });
    await seed.set('city', 'Lyon');
    await expect(share({ peers: [seed.url] })).rejects.toMatchObject(
      errorWithHint('CONFIG_INVALID', 'cluster.secretFile'),
    );
    const peer = await share({ peers: [seed.url], cluster });
    await peer.whenSynced();
    expect(await peer.get('city')).toBe('Lyon');
  });

  test('serves only its program if it cannot store keys', async () => {
    const peer = await share({ storage: 'memory', dataDir: join(fixture.write('file', ''), 'app') });
    await peer.set('city', 'Lyon');
    expect(await peer.get('city')).toBe('Lyon');
    for (const path of ['entries', 'node-summary', 'socket.io/?EIO=4&transport=polling']) {
      const response = await fetch(`${peer.url}/rumeur/${path}`);
      expect(response.status).toBe(403);
    }
    await expect(connect(peer.url)).rejects.toMatchObject({ code: 'FORBIDDEN' });
  });

  test.each([
    // eslint-disable-next-line no-restricted-properties -- the fixture would add a port
    ['Peer.open', (config: ConfigInput) => Peer.open(config)],
    ['openShared', (config: ConfigInput) => openShared(config)],
  ])('leaves its data to a script that calls %s without a port', async (_, open) => {
    const peer = await share();
    await peer.set('city', 'Lyon');
    await peer.close();
    const config = { ...QUIET, dataDir: join(fixture.folder, 'app') };
    const script = fixture.track(await open(config));
    expect(await script.get('city')).toBe('Lyon');
    expect(await script.status()).toMatchObject({ id: peer.id, url: '', fingerprint: expect.any(String) });
    await script.close();
    const refusal = errorWithHint('CONFIG_INVALID', 'security.mode');
    await expect(open({ ...config, port: 0 })).rejects.toMatchObject(refusal);
    const stranger = await fixture.open('stranger');
    await expect(open({ ...config, temporary: true, peers: [stranger.url] })).rejects.toMatchObject(refusal);
  });

  test('opens the data that it stored without security', async () => {
    const open = await share({ security: { mode: 'off' } });
    await open.set('city', 'Lyon');
    await open.close();
    const peer = await share();
    expect(peer.id).toBe(open.id);
    expect(await peer.get('city')).toBe('Lyon');
  });
});

describe('a program that names no port', () => {
  async function open(config: ConfigInput = {}): Promise<Peer> {
    // eslint-disable-next-line no-restricted-properties -- the fixture would add a port
    return fixture.track(await Peer.open({ ...QUIET, dataDir: fixture.createFolder(), ...config }));
  }

  test.each([{}, { storage: 'memory' }] as const)('listens nowhere: %j', async (config) => {
    const listen = jest.spyOn(NetServer.prototype, 'listen');
    const peer = await open({ ...config, buckets: { locks: { policy: 'leader', voters: 1 } } });
    await peer.set('seat', 'Ada', { bucket: 'locks' });
    expect(listen).not.toHaveBeenCalledWith(expect.objectContaining({ port: 0 }), expect.anything());
    expect(peer.port).toBe(0);
    expect(await peer.status()).toMatchObject({ url: '' });
  });

  test.each([{ temporary: true }, { storage: 'memory' }] as const)('still dials: %j', async (config) => {
    const seed = await fixture.open('seed');
    const peer = await open({ ...config, peers: [seed.url] });
    expect(peer.url).toBe('');
    await peer.whenReady();
    await peer.set('city', 'Lyon', { acks: 'visible' });
    expect(await seed.get('city')).toBe('Lyon');
    await seed.set('city', 'Metz');
    await peer.whenSynced();
    expect(await peer.get('city')).toBe('Metz');
  });

  test('learns the remedy if it uses the address', async () => {
    const { url, port } = await open();
    await expect(connect(url)).rejects.toMatchObject(errorWithHint('ARGUMENT_INVALID', 'port: 0'));
    const other = await open();
    for (const address of [url, port]) {
      const seeking = open({ storage: 'memory', peers: [address] });
      await expect(seeking).rejects.toMatchObject(errorWithHint('CONFIG_INVALID', 'port: 0'));
      await expect(other.addPeer(String(address))).rejects.toMatchObject(
        errorWithHint('ARGUMENT_INVALID', 'port: 0'),
      );
    }
  });

  test('listens if it is secure', async () => {
    const peer = await open({ cluster: createSecret() });
    expect((await fetch(`${peer.url}/entries`)).status).toBe(401);
  });

  test('with openShared, has only a port that demands the secret in the data directory', async () => {
    const dataDir = fixture.createFolder();
    const db = fixture.track(await openShared({ ...QUIET, dataDir }));
    expect(await db.status()).toMatchObject({ url: '' });
    const { port } = readOwner(dataDir);
    await expect(fetch(`http://127.0.0.1:${port}/entries`)).rejects.toThrow('fetch failed');
  });
});

describe('a peer that was secure', () => {
  const REFUSAL = errorWithHint('CONFIG_INVALID', 'security.mode');

  test.each([{}, { storage: 'memory' }, { temporary: true }] as const)(
    'starts open only if its config says so: %j',
    async (config) => {
      const secure = await fixture.open('one', { ...config, cluster: createSecret() });
      await secure.close();
      await expect(fixture.open('one', config)).rejects.toMatchObject(REFUSAL);
      const open = await fixture.open('one', { ...config, security: { mode: 'off' } });
      expect((await fetch(`${open.url}/entries`)).status).toBe(200);
    },
  );

  test('in memory on any port is recognized by its name', async () => {
    jest.spyOn(process, 'cwd').mockReturnValue(fixture.folder);
    for (const config of [{ name: 'one' }, {}]) {
      const secure = await fixture.openWith({ ...config, storage: 'memory', cluster: createSecret() });
      await secure.close();
    }
    await expect(fixture.openWith({ name: 'one', storage: 'memory' })).rejects.toMatchObject(REFUSAL);
    const unnamed = await fixture.openWith({ storage: 'memory' });
    expect((await fetch(`${unnamed.url}/entries`)).status).toBe(200);
  });

  test('is not one whose fingerprint was only printed', async () => {
    const config = await loadConfig({ port: 0, dataDir: join(fixture.folder, 'one') });
    await withKeyring(config, () => undefined);
    await expect(fixture.open('one')).resolves.toMatchObject({ name: 'one' });
  });
});
