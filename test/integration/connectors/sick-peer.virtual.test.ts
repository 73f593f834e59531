import { afterEach, expect, jest, test } from '@jest/globals';
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { listConnectors } from '../../../src/connectors/index.ts';
import type { Peer } from '../../../src/index.ts';
import { ReplicaInspector } from '../../../src/runtime/inspection/replica-inspector.ts';
import { PeerFixture } from '../../tools/peer-fixture.ts';
import { eventually } from '../../tools/eventually.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';

useVirtualTime();

const peers = new PeerFixture({ log: { level: 'fatal' } });
afterEach(() => peers.close());
afterEach(() => {
  jest.restoreAllMocks();
});

async function findRunner(peer: Peer): Promise<unknown> {
  const [status] = await listConnectors(peer);
  return status?.state === 'streaming' ? status.runner : undefined;
}

test('a peer that cannot store hands its connector over, and takes it back when it is alone', async () => {
  const module = join(peers.folder, 'sink.mjs');
  writeFileSync(module, 'export default () => ({ async write() {} });');
  const connectors = { copy: { from: { bucket: 'default' }, to: { type: 'module', module } } } as const;
  // The peers of this test share a heap, so only a spy can fill that of one.
  const canStore = jest.spyOn(ReplicaInspector.prototype, 'canStore', 'get');
  const a = await peers.open('a', { connectors });
  const waitForRunner = (name: string): Promise<unknown> =>
    eventually(`${name} runs the connector`, async () => (await findRunner(a)) === name, {
      withinMs: 30_000,
    });
  await waitForRunner('a');
  const [inspectorOfA] = canStore.mock.contexts;
  const b = await peers.open('b', { connectors, peers: [a.url], temporary: true });
  await b.whenReady();
  expect(await findRunner(a)).toBe('a');
  canStore.mockImplementation(function (this: unknown) {
    return this !== inspectorOfA;
  });
  await waitForRunner('b');
  await b.close();
  await waitForRunner('a');
}, 120_000);
