import { afterEach, beforeEach, expect, test } from '@jest/globals';
import { Cluster } from '../../tools/test-peer.ts';
import { useVirtualTime } from '../../tools/virtual/use-virtual-time.ts';
import { SIGNALS, stopUnderLoad } from './stop-under-load.ts';

useVirtualTime();

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test.each(SIGNALS)('%s flushes and exits within 2 seconds under load', async (signal) => {
  expect(await stopUnderLoad(cluster, signal)).toBeLessThan(2000);
});
