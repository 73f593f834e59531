import { afterAll, beforeAll, expect, test } from '@jest/globals';
import type { Peer } from '../../../src/index.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';

const fixture = new PeerFixture();
let peer: Peer;
beforeAll(async () => {
  peer = await fixture.openWith({});
});
afterAll(() => fixture.close());

test.each([
  ['gzip, deflate, br, zstd', 'br'],
  ['gzip, deflate', 'gzip'],
  ['GZIP', 'gzip'],
  ['br;q=0 , gzip', 'gzip'],
  ['*, br;q=0', 'gzip'],
  ['br-custom', null],
  ['identity', null],
])('a browser that accepts "%s" gets the console with the encoding %s', async (accepted, encoding) => {
  const response = await fetch(`${peer.url}/console/style.css`, { headers: { 'accept-encoding': accepted } });
  expect(await response.text()).toContain('font');
  expect(response.headers.get('content-encoding')).toBe(encoding);
});
