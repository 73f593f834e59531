import { expect, test } from '@jest/globals';
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { requireBodyProgress } from '../../../src/net/http/require-body-progress.ts';
import { closeAfterEach } from '../../tools/close-after-each.ts';
import { Proxy } from '../../tools/proxy.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const INTERVAL_MS = 2_000;
const track = closeAfterEach();

async function upload(bytesPerSecond: number): Promise<number> {
  const server = createServer((request, response) => {
    requireBodyProgress(request, INTERVAL_MS);
    request.resume().on('end', () => response.end());
  });
  track({ close: () => server[Symbol.asyncDispose]() });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const proxy = track(await Proxy.to((server.address() as AddressInfo).port));
  proxy.bytesPerSecond = bytesPerSecond;
  const response = await fetch(`http://127.0.0.1:${proxy.port}`, { method: 'PUT', body: 'x'.repeat(1e6) });
  return response.status;
}

test('a body that keeps arriving may take several intervals', async () => {
  expect(await upload(200_000)).toBe(200);
});

test('a body that only trickles loses its connection', async () => {
  await expect(upload(2_000)).rejects.toThrow('fetch failed');
});
