import { describe, expect, test } from '@jest/globals';
import { resolvePeerTarget } from '../../../../src/services/cluster/peer-target.js';
import { isSameAddress } from '../../../../src/model/base/addresses.js';
import type { PeerInfo } from '../../../../src/contract/schemas/status.js';
import type { PeerId } from '../../../../src/model/base/ids.js';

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

describe('the peer that people name', () => {
  const known = [
    peer('http://127.0.0.1:3002'),
    peer('http://localhost:3003'),
    peer('http://shop.example:3002'),
    peer('http://met.example:1', 'met-00000000000000000', 'met'),
    peer(null, 'dialled-us-0000000000', 'laptop'),
    peer('http://twin.example:1', 'twin-1000000000000000', 'twin'),
    peer('http://twin.example:2', 'twin-2000000000000000', 'twin'),
  ];

  test.each([
    ['an id is itself', 'V1StGXR8_Z5jdHi6B-myT', 'V1StGXR8_Z5jdHi6B-myT'],
    ['a known url', 'http://shop.example:3002', 'http://shop.example:3002'],
    ['another name of this machine', 'localhost:3002', 'http://127.0.0.1:3002'],
    ['a bare port', '3003', 'http://localhost:3003'],
    ['IPv6', '[::1]:3002', 'http://127.0.0.1:3002'],
    ['another port is another peer', 'localhost:3004', 'http://localhost:3004'],
    ['a host of another name', 'store.example:3002', 'http://store.example:3002'],
    ['a url where somebody was met', 'met.example:1', 'met-00000000000000000'],
    ['a name', 'met', 'met-00000000000000000'],
    ['the name of one that cannot be dialled', 'laptop', 'dialled-us-0000000000'],
    ['our own name', 'me', ID],
    ['our own url', 'http://127.0.0.1:3001', ID],
    ['our own under another name', 'localhost:3001', ID],
  ])('%s', (_, given, expected) => {
    expect(resolvePeerTarget(given, self, known)).toBe(expected);
  });

  test('who is known under the very url is meant, though another is near', () => {
    const two = [peer('http://127.0.0.1:3002'), peer('http://localhost:3002')];
    expect(resolvePeerTarget('localhost:3002', self, two)).toBe('http://localhost:3002');
  });

  test.each([
    ['nobody', 'NOT_FOUND'],
    ['http://', 'ARGUMENT_INVALID'],
    ['two words', 'ARGUMENT_INVALID'],
  ])('%s is %s', (given, code) => {
    expect(() => resolvePeerTarget(given, self, known)).toThrow(expect.objectContaining({ code }));
  });

  test('of a name that several have they are told apart', () => {
    expect(() => resolvePeerTarget('twin', self, known)).toThrow(
      expect.objectContaining({ code: 'ARGUMENT_INVALID', hint: expect.stringContaining('twin-2') }),
    );
  });

  test('with TLS and without are two places', () => {
    expect(isSameAddress('https://localhost:1', 'http://127.0.0.1:1')).toBe(false);
  });
});
