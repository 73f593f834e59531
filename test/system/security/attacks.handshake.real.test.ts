import { afterEach, describe, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { label, failFastList } from '../../../src/model/security/trust-statement-schemas.ts';
import { CertificateAuthority } from '../../tools/certificate-authority.ts';
import { PeerFixture, SECURE } from '../../tools/peer-fixture.ts';
import { waitUntilLinked } from '../../tools/wait-until-linked.ts';
import { eventually } from '../../tools/eventually.ts';
import { Intruder, createUnknownIdentity } from '../../tools/intruder.ts';

const peers = new PeerFixture(SECURE);
const intruder = new Intruder();
afterEach(() => {
  intruder.close();
  return peers.close();
});

const SECRET = randomBytes(32).toString('base64');
const withSecret = () => ({ cluster: { secretFile: peers.write('secret', SECRET) } });
const UNPROVEN = { refused: 'unproven' };
const STRANGER = { refused: 'stranger' };

test('a peer rejects its own handshake proof when an attacker sends it back', async () => {
  const channel = await intruder.dial(await peers.open('a'));
  const proof = await channel.receive();
  expect(await channel.exchange(proof)).toEqual(UNPROVEN);
});

test('a wrong secret gets only a rejection code, and nothing that would help to guess the secret offline', async () => {
  const a = await peers.open('a', withSecret());
  const guess = async (...secrets: string[]): Promise<unknown> => {
    const channel = await intruder.dial(a);
    return channel.claim(createUnknownIdentity(), {
      macs: secrets.map((secret) => channel.computeMac(secret)),
    });
  };
  expect(await guess('', SECRET.slice(1))).toEqual(STRANGER);
  expect(await guess('1', '2', '3', '4', SECRET)).toEqual({ refused: 'malformed' });
  expect(await guess(SECRET)).toHaveProperty('macs');
});

test('admission records signed by a non-member are neither accepted nor stored', async () => {
  const a = await peers.open('a');
  const stranger = createUnknownIdentity();
  const { fingerprint = '' } = await a.status();
  for (const subject of [stranger.self, fingerprint]) {
    stranger.declare({ kind: 'admit', subject, name: 'mallory' });
  }
  const path = stranger.records.map(({ json }) => json);
  const channel = await intruder.dial(a);
  expect(await channel.claim(stranger, { path })).toEqual(STRANGER);
  expect(peers.read(a, 'trustStore')).not.toContain('mallory');
});

describe('a man in the middle', () => {
  test('cannot replay the proof of one member to another', async () => {
    const a = await peers.open('a');
    const b = await peers.openInvited('b', a);
    const toB = await intruder.impersonate((url) => b.addPeer(url));
    const toA = await intruder.dial(a);
    const ofB = await toB.receive();
    const ofA = await toA.receive();
    expect(await Promise.all([toA.exchange(ofB), toB.exchange(ofA)])).toEqual([UNPROVEN, UNPROVEN]);
  });

  test('with its own key can neither relay nor reflect a MAC', async () => {
    const a = await peers.open('a', withSecret());
    const b = await peers.open('b', withSecret());
    const attacker = createUnknownIdentity();
    const toB = await intruder.impersonate((url) => b.addPeer(url));
    await toB.exchange(toB.buildProof(attacker));
    const claim = await toB.receive();
    expect(claim).toEqual({ path: [], macs: [expect.any(String)] });
    const toA = await intruder.dial(a);
    expect(await toA.claim(attacker, { ...claim })).toEqual(STRANGER);
    const again = await intruder.dial(a);
    const forged = { ...claim, knowsReceiver: true };
    expect(await again.claim(attacker, forged)).toEqual(STRANGER);
    expect(await toB.exchange(claim)).toEqual(STRANGER);
  });

  test('never receives an invitation', async () => {
    const a = await peers.open('a');
    const b = await peers.open('b');
    const toB = await intruder.impersonate(async (url) => b.join((await a.invite({ url })).invitation));
    await toB.exchange(toB.buildProof(createUnknownIdentity()));
    expect(await toB.receive()).toEqual({ refused: 'impostor' });
    expect(await toB.receive()).toBeNull();
  });

  test('cannot downgrade the link by declining the TLS upgrade', async () => {
    const requests: string[] = [];
    const { url } = await intruder.listen((socket) =>
      socket.once('data', (request) => {
        requests.push(String(request));
        socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
      }),
    );
    await peers.open('a', { peers: [url] });
    await eventually('the peer has retried', () => requests.length > 1);
    for (const request of requests) expect(request).toContain('upgrade: TLS/1.3');
  });

  test('that eavesdrops sees no names or data, and cannot replay the session', async () => {
    const a = await peers.open('Antoinette', withSecret());
    await a.set('Metropolis', 'Lugdunum');
    const sent: Buffer[] = [];
    const received: Buffer[] = [];
    const tap = await intruder.listen((near) => {
      const far = intruder.connect(a).on('data', (bytes: Buffer) => received.push(bytes));
      near
        .on('data', (bytes: Buffer) => sent.push(bytes))
        .pipe(far)
        .pipe(near);
    });
    const b = await peers.open('Barnabas', { ...withSecret(), peers: [tap.url] });
    await waitUntilLinked(a, b);
    await b.close();
    const tape = Buffer.concat([...sent, ...received]);
    const words = [a.name, b.name, a.id, b.id, 'Metropolis', 'Lugdunum', 'default', 'signature', SECRET];
    expect(words.filter((word) => tape.includes(word))).toEqual([]);
    const again = await intruder.upgrade(a);
    // Skip the first chunk, the upgrade request, which the line above has already sent.
    again.write(Buffer.concat(sent.slice(1)));
    await once(again, 'end');
    expect((await a.getPeers()).filter(({ state }) => state === 'connected')).toEqual([]);
  });
});

test('with a CA, a peer rejects a missing certificate and a resumed client session', async () => {
  const ca = new CertificateAuthority(peers.folder, 'ca');
  const a = await peers.open('a', { tls: { caFile: peers.write('ca.pem', ca.cert) } });
  const enter = async (options = {}): Promise<unknown> =>
    (await intruder.dial(a, options)).claim(createUnknownIdentity());
  const client = await intruder.encrypt(intruder.connect(a));
  const [tlsSession] = (await once(client.resume(), 'session')) as [Buffer];
  expect(await enter()).toEqual(STRANGER);
  // Accept a TLS error as well, because OpenSSL may reject the resumed session before the peer sees it.
  expect(await enter({ session: tlsSession }).catch(() => STRANGER)).toEqual(STRANGER);
  expect(await enter(ca.issue())).toHaveProperty('macs');
});

test('a list with 100,000 invalid items produces one validation issue', () => {
  const { error } = failFastList(label).safeParse(Array(100_000).fill(1));
  expect(error?.issues.length).toBe(1);
});
