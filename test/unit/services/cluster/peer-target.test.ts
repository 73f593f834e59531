import { describe, expect, test } from '@jest/globals';
import { resolvePeerTarget } from '../../../../src/services/cluster/peer-target.ts';
import { isSameAddress } from '../../../../src/model/base/address-checks.ts';
import type { PeerInfo } from '../../../../src/contract/schemas/status.ts';
import type { PeerId } from '../../../../src/model/base/ids.ts';

const ID = 'self-0000000000000000' as PeerId;
const self = { id: ID, name: 'me', url: 'http://127.0.0.1:3001' };

const peer = (url: string | null, id: string | null = null, name: string | null = null): PeerInfo => ({
  url,
  id: id as PeerId | null,
  name,
  state: 'connected',
  rttMs: null,
  direction: null,
  discoveredVia: 'config',
});

describe('resolvePeerTarget', () => {
  const knownPeers = [
    peer('http://127.0.0.1:3002'),
    peer('http://localhost:3003'),
    peer('http://shop.example:3002'),
    peer('http://met.example:1', 'met-00000000000000000', 'met'),
    peer(null, 'dialled-us-0000000000', 'laptop'),
    peer('http://twin.example:1', 'twin-1000000000000000', 'twin'),
    peer('http://twin.example:2', 'twin-2000000000000000', 'twin'),
  ];

  test.each([
    ['returns an id unchanged', 'V1StGXR8_Z5jdHi6B-myT', 'V1StGXR8_Z5jdHi6B-myT'],
    ['resolves a known url', 'http://shop.example:3002', 'http://shop.example:3002'],
    ['resolves another host name of this machine', 'localhost:3002', 'http://127.0.0.1:3002'],
    ['resolves a bare port', '3003', 'http://localhost:3003'],
    ['resolves the IPv6 loopback address', '[::1]:3002', 'http://127.0.0.1:3002'],
    ['treats another port as another peer', 'localhost:3004', 'http://localhost:3004'],
    ['treats another host as another peer', 'store.example:3002', 'http://store.example:3002'],
    ['resolves the url of a known peer to its id', 'met.example:1', 'met-00000000000000000'],
    ['resolves a name', 'met', 'met-00000000000000000'],
    ['resolves the name of a peer without a url', 'laptop', 'dialled-us-0000000000'],
    ['resolves the name of this peer', 'me', ID],
    ['resolves the url of this peer', 'http://127.0.0.1:3001', ID],
    ['resolves the url of this peer with another host name', 'localhost:3001', ID],
  ])('%s', (_, target, expected) => {
    expect(resolvePeerTarget(target, self, knownPeers)).toBe(expected);
  });

  test('refuses an address that several peers have', () => {
    const two = ['ann', 'cid'].map((name) => peer('http://router:1', name.repeat(7), name));
    expect(() => resolvePeerTarget('router:1', self, two)).toThrow('several peers');
  });

  test('prefers an exact url match to an equivalent address', () => {
    const two = [peer('http://127.0.0.1:3002'), peer('http://localhost:3002')];
    expect(resolvePeerTarget('localhost:3002', self, two)).toBe('http://localhost:3002');
  });

  test.each([
    ['unknown-peer', 'NOT_FOUND'],
    ['http://', 'ARGUMENT_INVALID'],
    ['two words', 'ARGUMENT_INVALID'],
  ])('rejects "%s" with %s', (target, code) => {
    expect(() => resolvePeerTarget(target, self, knownPeers)).toThrow(expect.objectContaining({ code }));
  });

  test('rejects an ambiguous name and lists the matching ids', () => {
    expect(() => resolvePeerTarget('twin', self, knownPeers)).toThrow(
      expect.objectContaining({ code: 'ARGUMENT_INVALID', hint: expect.stringContaining('twin-2') }),
    );
  });

  test('treats http and https urls as different addresses', () => {
    expect(isSameAddress('https://localhost:1', 'http://127.0.0.1:1')).toBe(false);
  });
});
