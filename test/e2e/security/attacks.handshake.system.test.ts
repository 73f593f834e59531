import { afterEach, beforeEach, describe, expect, test } from '@jest/globals';
import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { label, listOf } from '../../../src/model/security/signed-record.js';
import { Authority } from '../../tools/authority.js';
import { SecurePeers, linked } from '../../tools/secure-peers.js';
import { eventually } from '../../tools/eventually.js';
import { Intruder, newcomer } from '../../tools/intruder.js';

let peers: SecurePeers;
const intruder = new Intruder();
beforeEach(() => void (peers = new SecurePeers()));
afterEach(() => {
  intruder.leave();
  return peers.close();
});

const SECRET = randomBytes(32).toString('base64');
const withSecret = () => ({ cluster: { secretFile: peers.write('secret', SECRET) } });
const [UNPROVEN, STRANGER] = [{ refused: 'unproven' }, { refused: 'stranger' }];

test('a peer does not take its own proof when that is handed back', async () => {
  const channel = await intruder.dial(await peers.open('a'));
  expect(await channel.say(await channel.hear())).toEqual(UNPROVEN);
});

test('a guessed secret gets one word, and nothing to go on guessing with at home', async () => {
  const a = await peers.open('a', withSecret());
  const guess = async (...secrets: string[]): Promise<unknown> => {
    const channel = await intruder.dial(a);
    return channel.claim(newcomer(), { macs: secrets.map((secret) => channel.macOf(secret)) });
  };
  expect(await guess('', SECRET.slice(1))).toEqual(STRANGER);
  expect(await guess('1', '2', '3', '4', SECRET)).toEqual({ refused: 'malformed' });
  expect(await guess(SECRET)).toHaveProperty('macs');
});

test('admissions that a stranger has signed let nobody in, and are not kept', async () => {
  const [a, stranger] = [await peers.open('a'), newcomer()];
  for (const subject of [stranger.self, (await a.status()).fingerprint ?? ''])
    stranger.declare({ kind: 'admit', subject, name: 'mallory' });
  const path = stranger.records.map(({ json }) => json);
  expect(await (await intruder.dial(a)).claim(stranger, { path })).toEqual(STRANGER);
  expect(peers.read(a, 'register')).not.toContain('mallory');
});

describe('a man in the middle', () => {
  test('cannot replay the proof of one member to another', async () => {
    const a = await peers.open('a');
    const b = await peers.invited('b', a);
    const [toB, toA] = [await intruder.waylay((url) => b.addPeer(url)), await intruder.dial(a)];
    const [ofB, ofA] = [await toB.hear(), await toA.hear()];
    expect(await Promise.all([toA.say(ofB), toB.say(ofA)])).toEqual([UNPROVEN, UNPROVEN]);
  });

  test('with a key of his own can neither pass a MAC on nor hand it back', async () => {
    const [a, b, his] = [
      await peers.open('a', withSecret()),
      await peers.open('b', withSecret()),
      newcomer(),
    ];
    const toB = await intruder.waylay((url) => b.addPeer(url));
    await toB.say(toB.proofOf(his));
    const claim = await toB.hear();
    expect(claim).toEqual({ path: [], macs: [expect.any(String)] });
    expect(await (await intruder.dial(a)).claim(his, { ...claim })).toEqual(STRANGER);
    expect(await toB.say(claim)).toEqual(STRANGER);
  });

  test('is not shown an invitation', async () => {
    const [a, b] = [await peers.open('a'), await peers.open('b')];
    const toB = await intruder.waylay(async (url) => b.join((await a.invite({ url })).invitation));
    await toB.say(toB.proofOf(newcomer()));
    expect([await toB.hear(), await toB.hear()]).toEqual([{ refused: 'impostor' }, null]);
  });

  test('who declines the upgrade is never asked for a link without', async () => {
    const asked: string[] = [];
    const { url } = await intruder.listen((socket) =>
      socket.once('data', (request) => {
        asked.push(String(request));
        socket.end('HTTP/1.1 400 Bad Request\r\n\r\n');
      }),
    );
    await peers.open('a', { peers: [url] });
    await eventually('it has tried again', () => asked.length > 1);
    for (const request of asked) expect(request).toContain('upgrade: TLS/1.3');
  });

  test('who only listens hears no name and no data; played again, HELLO and all, it opens nothing', async () => {
    const a = await peers.open('Antoinette', withSecret());
    await a.set('Capitale', 'Lugdunum');
    const [said, answered]: [Buffer[], Buffer[]] = [[], []];
    const tap = await intruder.listen((near) => {
      const far = intruder.connect(a).on('data', (bytes: Buffer) => answered.push(bytes));
      near
        .on('data', (bytes: Buffer) => said.push(bytes))
        .pipe(far)
        .pipe(near);
    });
    const b = await peers.open('Barnabas', { ...withSecret(), peers: [tap.url] });
    await linked(a, b);
    await b.close();
    const tape = Buffer.concat([...said, ...answered]);
    const words = [a.name, b.name, a.id, b.id, 'Capitale', 'Lugdunum', 'default', 'signature', SECRET];
    expect(words.filter((word) => tape.includes(word))).toEqual([]);
    const again = await intruder.upgrade(a);
    again.write(Buffer.concat(said.slice(1)));
    await once(again, 'end');
    expect((await a.getPeers()).filter(({ state }) => state === 'connected')).toEqual([]);
  });
});

test('with a CA, no certificate is not a good one, nor is a session resumed from the door of clients', async () => {
  const ca = new Authority(peers.folder, 'ca');
  const a = await peers.open('a', { tls: { caFile: peers.write('ca.pem', ca.cert) } });
  const enter = async (options = {}): Promise<unknown> => (await intruder.dial(a, options)).claim(newcomer());
  const client = await intruder.encrypt(intruder.connect(a));
  const [session] = (await once(client.resume(), 'session')) as [Buffer];
  expect(await enter()).toEqual(STRANGER);
  // OpenSSL may refuse it before we do.
  expect(await enter({ session }).catch(() => STRANGER)).toEqual(STRANGER);
  expect(await enter(ca.issue())).toHaveProperty('macs');
});

test('a list with 100,000 wrong items costs one complaint', () => {
  expect(listOf(label).safeParse(Array(100_000).fill(1)).error?.issues.length).toBe(1);
});
