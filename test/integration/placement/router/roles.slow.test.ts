import { afterAll, afterEach, beforeAll, expect, jest, test } from '@jest/globals';
import { connect } from '../../../../src/client/connect.js';
import type { Peer } from '../../../../src/index.js';
import type { LinkId } from '../../../../src/model/base/ids.js';
import { RelayLinks } from '../../../../src/runtime/inspection/relay-links.js';
import { OriginChannel } from '../../../../src/services/placement/forwarding/origin-channel.js';
import { RelayStream } from '../../../../src/services/placement/forwarding/relay-stream.js';
import { SecurePeers } from '../../../tools/secure-peers.js';
import { waitForHolders } from './cluster.js';

const peers = new SecurePeers();
let hq: Peer;
let office: Peer;
let shop: Peer;
let secret = '';

beforeAll(async () => {
  hq = await peers.open('hq', { labels: { role: 'hq' } });
  office = await peers.openInvited('office', hq);
  shop = await peers.open('shop');
  const { invitation } = await hq.invite({ role: 'member', labels: { shop: 'lyon' } });
  await shop.join(invitation);
  const created = await hq.createBucket('secret', { on: ['role=hq'] });
  secret = `secret@${created.id}`;
  await hq.bucket('secret').set('k', 'canary');
  await Promise.all([office, shop].map((peer) => waitForHolders(peer, 'secret', ['hq'])));
});
afterEach(() => void jest.restoreAllMocks());
afterAll(() => peers.close());

test('an admin peer forwards a call within the grants of its client', async () => {
  const { token } = await office.createToken('reader', { grants: ['read secret:k'] });
  await using client = await connect(office.url, { token });
  expect(await client.bucket('secret').get('k')).toBe('canary');
  await expect(client.bucket(secret).get('other')).rejects.toMatchObject({ code: 'FORBIDDEN' });
});

test('a member refuses calls for a bucket that is not placed on it', async () => {
  const forbidden = { code: 'FORBIDDEN', message: expect.stringContaining('not placed') };
  await expect(shop.bucket('secret').get('k')).rejects.toMatchObject(forbidden);
  await expect(shop.bucket('secret').changes().next()).rejects.toMatchObject(forbidden);
});

test.each<[string, unknown[], () => object]>([
  ['get', ['k'], () => ({ bucket: secret })],
  ['set', ['k', '1'], () => ({ bucket: secret })],
  ['explain', ['k'], () => ({ bucket: secret })],
  ['pullFeed', [], () => ({ bucket: secret, since: 'start' })],
  ['keys', [], () => ({ bucket: 'default' })],
  ['keys', [], () => ({ bucket: 'rumeur-trust' })],
  ['startBackup', [], () => ({ buckets: [secret] })],
  ['createToken', ['x'], () => ({ grants: ['admin *:*'] })],
  ['clusterStatus', [], () => ({})],
])('a holder refuses %s from a member with modified code', async (name, args, getOptions) => {
  // The member skips its own checks, tries each of its links, and replaces the call.
  jest.spyOn(RelayLinks.prototype, 'maySelfUse').mockReturnValue(true);
  const links = jest.spyOn(RelayLinks.prototype, 'listServing');
  jest.spyOn(RelayLinks.prototype, 'isServing').mockReturnValue(false);
  links.mockImplementation(function (this: RelayLinks) {
    return Array.from({ length: 100 }, (_, id) => id as LinkId).filter((id) => this.isResponsive(id));
  });
  const send = Object.getOwnPropertyDescriptor(RelayStream.prototype, 'send')?.value as RelayStream['send'];
  jest.spyOn(RelayStream.prototype, 'send').mockImplementation(function (this: RelayStream, packet) {
    const forged = packet.type === 'call' ? { ...packet, name, args, options: { ...getOptions() } } : packet;
    send.call(this, forged);
  });
  const received = jest.spyOn(OriginChannel.prototype, 'receive');
  await expect(shop.bucket('secret').get('k')).rejects.toMatchObject({ code: 'FORBIDDEN' });
  expect(received).toHaveBeenCalled();
  expect(await hq.bucket('secret').get('k')).toBe('canary');
});
