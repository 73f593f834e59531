import { afterEach, expect, jest, test } from '@jest/globals';
import { Socket } from 'node:dgram';
import os from 'node:os';

const VIRTUAL = '192.168.56.1';
const WIFI = '192.168.1.20';
const networkInterfaces = (): object => ({ vboxnet0: [{ address: VIRTUAL }], wlan0: [{ address: WIFI }] });
jest.unstable_mockModule('node:os', () => ({ ...os, default: os, networkInterfaces }));
const { PeerFixture, SECURE } = await import('../../tools/peer-fixture.ts');

afterEach(() => {
  jest.restoreAllMocks();
});

test.each([
  ['the adapter of the default route', 'connect', WIFI],
  ['the first adapter, if there is no default route', 'error', VIRTUAL],
])('an invitation names %s', async (_, event, address) => {
  jest.spyOn(Socket.prototype, 'connect').mockImplementation(function (this: Socket) {
    process.nextTick(() => this.emit(event, new Error('ENETUNREACH')));
  });
  jest.spyOn(Socket.prototype, 'address').mockReturnValue({ address: WIFI, family: 'IPv4', port: 1 });
  await using fixture = new PeerFixture(SECURE);
  const peer = await fixture.open('one', { host: '0.0.0.0' });
  const { invitation } = await peer.invite();
  expect(new URL(invitation).hostname).toBe(address);
});
