import { afterAll, afterEach, beforeAll, describe, expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer as createHttpsServer } from 'node:https';
import type { AddressInfo, Server } from 'node:net';
import { connect as connectTls, createServer, type TlsOptions, type TLSSocket } from 'node:tls';
import { connect, type TlsOptions as ClientTls } from '../../../src/client/connect.ts';
import { Peer } from '../../../src/index.ts';
import { toRumeurError } from '../../../src/model/base/errors.ts';
import { findPeerPath } from '../../../src/model/security/admission-paths.ts';
import { TrustStore } from '../../../src/model/security/trust-store.ts';
import { buildMembershipProof, formatClusterFingerprint } from '../../../src/protocol/membership-proof.ts';
import { getChannelBinding } from '../../../src/security/inbound-tls.ts';
import { generateKey, KeyPair } from '../../../src/security/key-pair.ts';
import { createSelfSignedCertificate } from '../../../src/security/self-signed-certificate.ts';
import { MembershipVerifier } from '../../../src/security/server-verification/membership-verifier.ts';
import { PinningAgent } from '../../../src/security/server-verification/pinning-agent.ts';
import { trustFingerprint } from '../../../src/tls.ts';
import { eventually } from '../../tools/eventually.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { TEST_CLUSTER } from '../../tools/cluster-name.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture(SECURE);
const servers: Server[] = [];
/** Each peer was invited by the one before it, so the chain from `a` to `c` has two admissions. */
let a: Peer;
let b: Peer;
let c: Peer;
let fingerprint = '';
let token = '';

/** Loads what a thief gets from a peer's disk. */
function readKeys(peer: Peer): TrustStore {
  const keyPair = new KeyPair(peers.read(peer, 'key'));
  const records = peers.read(peer, 'trustStore').split('\n');
  return new TrustStore(keyPair, records);
}

function createCertificate(): { key: string; cert: string } {
  const key = generateKey();
  const farFuture = new Date(4e12);
  return { key, cert: createSelfSignedCertificate(key, ['127.0.0.1'], new Date(0), farFuture) };
}

/** Returns `accepted`, or the error's code and message. */
async function tryToConnect(
  { port }: { port: number },
  tls: ClientTls = trustFingerprint(fingerprint),
  secret = token,
): Promise<string> {
  try {
    const db = await connect(`127.0.0.1:${port}`, { token: secret, tls });
    await db.has('k').finally(() => db.close());
    return 'accepted';
  } catch (thrown) {
    const { code, message } = toRumeurError(thrown);
    return `${code}: ${message}`;
  }
}

const waitForResult = (
  peer: { port: number },
  result: RegExp,
  tls?: ClientTls,
  secret?: string,
): Promise<unknown> => {
  const hasResult = async () => result.test(await tryToConnect(peer, tls, secret));
  return eventually(`connecting gives ${result}`, hasResult, { everyMs: 250 });
};

async function listen(server: Server): Promise<{ port: number }> {
  servers.push(server);
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return server.address() as AddressInfo;
}

/** Starts a TLS server with its own certificate. `received` holds all plain text that clients send to it. */
async function startAttacker(
  serve: (socket: TLSSocket) => void,
  options: TlsOptions = {},
): Promise<{ port: number; received: string[] }> {
  const received: string[] = [];
  const server = createServer({ ...createCertificate(), ...options }, (socket) => {
    socket.on('error', () => undefined).on('data', (bytes) => received.push(String(bytes)));
    serve(socket);
  });
  const address = await listen(server);
  return { ...address, received };
}

/** Ends the connection once the client has accepted the proof and begins its Engine.IO handshake. */
function hangUpOnHandshake(socket: TLSSocket): void {
  socket.on('data', (bytes) => {
    if (String(bytes).includes('EIO=4')) socket.destroy();
  });
}

/** Returns a connection handler that answers one request with a body built from the TLS channel binding. */
const respondWith =
  (build: (binding: string) => string) =>
  (socket: TLSSocket): void => {
    const body = build(getChannelBinding(socket));
    socket.once('data', () =>
      socket.write(`HTTP/1.1 200 OK\r\ncontent-length: ${body.length}\r\n\r\n${body}`),
    );
  };

/** Signs the binding with the attacker's own key, and presents the chain that `getPath` returns. */
const respondWithPath = (getPath: (attacker: TrustStore) => string[]): ((socket: TLSSocket) => void) =>
  respondWith((binding) => {
    const attacker = new TrustStore(new KeyPair());
    const proof = JSON.parse(buildMembershipProof(attacker, attacker.self, binding)) as object;
    return JSON.stringify({ ...proof, path: getPath(attacker) });
  });

async function expectRefused(attacker: { port: number; received: string[] }, tls?: ClientTls): Promise<void> {
  expect(await tryToConnect(attacker, tls)).toMatch(/^PEER_REFUSED: .*nothing was sent/);
  const otherRequests = attacker.received.filter((text) => !text.startsWith('GET /rumeur/membership/'));
  expect(otherRequests).toEqual([]);
  expect(attacker.received.join()).not.toContain(token);
}

const getGenuinePath = (): string[] => findPeerPath(readKeys(b).state, readKeys(a).self, readKeys(b).self);

beforeAll(async () => {
  a = await peers.open('a');
  // The fingerprint is older than every other member.
  fingerprint = formatClusterFingerprint(readKeys(a));
  ({ token } = await a.createToken('web', { grants: ['read,write default:*'] }));
  b = await peers.openInvited('b', a);
  c = await peers.openInvited('c', b);
  await waitUntilLinked(a, b, c);
  for (const peer of [a, b, c]) await waitForResult(peer, /^accepted$/);
  await eventually('b has saved the chain', () => getGenuinePath().length === 1);
});
afterEach(() => {
  for (const server of servers.splice(0)) server.close();
});
afterAll(() => peers.close());

describe('one token', () => {
  test('is revoked at every peer, and expires at every peer', async () => {
    const grants = ['read default:*'];
    const revoked = await c.createToken('revoked', { grants });
    for (const peer of [a, b, c]) await waitForResult(peer, /^accepted$/, undefined, revoked.token);
    const expired = await c.createToken('expired', { grants, ttlMs: 1 });
    await a.revokeToken('revoked');
    for (const peer of [a, b, c]) {
      await waitForResult(peer, /^UNAUTHENTICATED.*revoked/, undefined, revoked.token);
      await waitForResult(peer, /^UNAUTHENTICATED.*expired/, undefined, expired.token);
    }
  });

  test('cannot be the local admin token, which works only at its own peer', async () => {
    const admin = peers.read(a, 'adminToken');
    expect(await tryToConnect(a, undefined, admin)).toBe('accepted');
    expect(await tryToConnect(b, undefined, admin)).toMatch(/^UNAUTHENTICATED/);
  });
});

describe('a cluster fingerprint accepts', () => {
  test('a member with a certificate of its operator', async () => {
    const { cert, key } = createCertificate();
    const tls = { certFile: peers.write('own.crt', cert), keyFile: peers.write('own.key', key) };
    const peer = await peers.openInvited('own-certificate', c, { tls });
    await waitForResult(peer, /^accepted$/);
    await peer.close();
  });

  test("a member on an application's HTTPS server", async () => {
    const server = createHttpsServer(createCertificate());
    const address = await listen(server);
    // eslint-disable-next-line no-restricted-properties -- opening on a server is the subject
    const peer = await Peer.open({
      cluster: TEST_CLUSTER,
      server,
      dataDir: `${peers.folder}/attached`,
      security: { mode: 'required' },
      log: { level: 'silent' },
    });
    const { invitation } = await a.invite();
    await peer.join(invitation);
    await waitForResult(address, /^accepted$/);
    await peer.close();
  });

  test("a server that has a member's key, which shows that the attackers below speak the protocol", async () => {
    const stolen = readKeys(b);
    const thief = await startAttacker((socket) => {
      const serve = respondWith((binding) => buildMembershipProof(stolen, readKeys(a).self, binding));
      serve(socket);
      hangUpOnHandshake(socket);
    });
    expect(await tryToConnect(thief)).toMatch(/^PEER_UNREACHABLE/);
    expect(thief.received.join()).toContain('EIO=4');
  });
});

describe('the client sends no token to', () => {
  test('a peer of another cluster', async () => {
    const other = await peers.open('other');
    const { token: theirs } = await other.createToken('theirs', { grants: ['read default:*'] });
    // The peer would accept this token if it received it.
    expect(await tryToConnect(other, undefined, theirs)).toMatch(/^PEER_REFUSED/);
  });

  test('a man in the middle who relays all traffic to a member', async () => {
    const relay = await startAttacker((socket) => {
      const upstream = connectTls({ host: '127.0.0.1', port: b.port, rejectUnauthorized: false });
      upstream.on('error', () => undefined);
      socket.pipe(upstream).pipe(socket);
      socket.once('close', () => upstream.destroy());
    });
    await expectRefused(relay);
    expect(relay.received).not.toEqual([]);
  });

  test.each<[string, (attacker: TrustStore) => string[]]>([
    ['no chain', () => []],
    ['the chain of a member', getGenuinePath],
    ['a repeated admission', () => [...getGenuinePath(), ...getGenuinePath()]],
    [
      'a chain with its own key pasted in',
      ({ self }) => getGenuinePath().map((json) => json.replace(readKeys(b).self, self)),
    ],
    [
      'a chain that ends with an admission that it signed itself',
      (attacker) => {
        attacker.declare({ kind: 'admit', subject: attacker.self, name: 'x' });
        return [...getGenuinePath(), ...attacker.records.map(({ json }) => json)];
      },
    ],
    [
      'a signed record of another kind',
      ({ self }) => {
        const anchor = new TrustStore(readKeys(a).signer);
        anchor.declare({ kind: 'evict', subject: self, kept: [], records: [] });
        return anchor.records.map(({ json }) => json);
      },
    ],
  ])('a self-signed impostor with %s', async (_name, getPath) => {
    const impostor = await startAttacker(respondWithPath(getPath));
    await expectRefused(impostor);
  });

  test.each(['', '{"evictions":[null]}', 'x'.repeat(2 ** 22)])(
    'a server with malformed proof %#',
    async (body) => {
      const attacker = await startAttacker(respondWith(() => body));
      await expectRefused(attacker);
    },
  );

  test('a key that an evicted member admits after naming it in an expired token', async () => {
    const createStore = (): TrustStore => new TrustStore(new KeyPair());
    const member = createStore();
    const thief = createStore();
    const hidden = createStore();
    const copy = (from: TrustStore, to: TrustStore): void => from.records.forEach(({ json }) => to.add(json));
    member.declare({ kind: 'admit', subject: thief.self, name: 'thief' });
    thief.declare({
      kind: 'token',
      subject: hidden.self,
      name: 'old',
      grants: [],
      createdAt: 1,
      expiresAt: 2,
    });
    copy(thief, member);
    member.declare(member.state.buildEviction(thief.self));
    const tls = trustFingerprint(formatClusterFingerprint(member));
    thief.declare({ kind: 'admit', subject: hidden.self, name: 'hidden' });
    for (const from of [member, thief]) copy(from, hidden);
    const serve = respondWith((binding) => {
      const proof = JSON.parse(buildMembershipProof(hidden, member.self, binding)) as object;
      const path = [member, thief].flatMap(({ records, self }) =>
        records.filter(({ by, statement }) => by === self && statement.kind === 'admit'),
      );
      return JSON.stringify({ ...proof, path: path.map(({ json }) => json) });
    });
    const attacker = await startAttacker((socket) => {
      serve(socket);
      hangUpOnHandshake(socket);
    });
    await expectRefused(attacker, tls);
  });

  test('a server that offers only TLS 1.2', async () => {
    const serve = respondWith((binding) => buildMembershipProof(readKeys(a), readKeys(a).self, binding));
    const attacker = await startAttacker(serve, { maxVersion: 'TLSv1.2' });
    await expectRefused(attacker);
  });
});

test("a peer's fingerprint accepts only that peer, and a malformed fingerprint is rejected", async () => {
  const tls = trustFingerprint(readKeys(a).self);
  expect(await tryToConnect(a, tls)).toBe('accepted');
  expect(await tryToConnect(b, tls)).toMatch(/^PEER_REFUSED/);
  for (const text of ['', 'cluster', `${fingerprint}.`, fingerprint.slice(0, -1), undefined as never]) {
    expect(() => trustFingerprint(text)).toThrow(expect.objectContaining({ code: 'ARGUMENT_INVALID' }));
  }
});

test('a peer serves one proof per connection', async () => {
  const socket = connectTls({ host: '127.0.0.1', port: a.port, rejectUnauthorized: false });
  socket.write('GET /rumeur/membership/x HTTP/1.1\r\nhost: localhost\r\n\r\n'.repeat(2));
  const chunks = await socket.toArray();
  const statusLines = chunks.join('').match(/HTTP\/1.1 \d+/g);
  expect(statusLines).toEqual(['HTTP/1.1 200', 'HTTP/1.1 400']);
});

test('after the anchor is evicted, clients accept the other members and refuse its key', async () => {
  const stolen = readKeys(a);
  const running = { agent: new PinningAgent(new MembershipVerifier(stolen.self, [], { recheckMs: 100 })) };
  const atA = await connect(`127.0.0.1:${a.port}`, { token, tls: running });
  const atC = await connect(`127.0.0.1:${c.port}`, { token, tls: running });
  const changes = atA.watch({ prefix: 'none' })[Symbol.asyncIterator]();
  const watched = changes.next().catch(toRumeurError);
  await atA.has('k');
  await b.removePeer(stolen.self, { evict: true });

  // A running client learns of the eviction from a member, and closes its connection to the evicted peer.
  expect(await watched).toMatchObject({ code: 'PEER_REFUSED' });
  expect(await tryToConnect(a, running)).toMatch(/^PEER_REFUSED.*evicted/);
  expect(await atC.has('k')).toBe(false);
  await Promise.all([atA.close(), atC.close()]);
  for (const peer of [b, c]) await waitForResult(peer, /^accepted$/);

  // The thief hides the eviction, or admits a second key.
  const accomplice = new KeyPair();
  stolen.declare({ kind: 'admit', subject: new TrustStore(accomplice).self, name: 'accomplice' });
  const records = stolen.records.map(({ json }) => json);
  const renewed = formatClusterFingerprint(readKeys(b));
  const anchor = readKeys(b).self;
  for (const keys of [stolen, new TrustStore(accomplice, records)]) {
    const from = (first: string) => respondWith((binding) => buildMembershipProof(keys, first, binding));
    const withOldAnchor = await startAttacker(from(stolen.self));
    await expectRefused(withOldAnchor, running);
    const withNewAnchor = await startAttacker(from(anchor));
    await expectRefused(withNewAnchor, trustFingerprint(renewed));
  }
  await waitForResult(c, /^accepted$/, trustFingerprint(renewed));
});
