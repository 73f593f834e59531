import { afterEach, beforeEach, test } from '@jest/globals';
import { Cluster } from '../../tools/test-peer.ts';
import { SIGNALS, stopUnderLoad } from './stop-under-load.ts';

let cluster: Cluster;
beforeEach(() => {
  cluster = new Cluster();
});
afterEach(() => cluster.stop());

test.each(SIGNALS)(
  '%s flushes and ends a real process under load',
  async (signal) => {
    await stopUnderLoad(cluster, signal);
  },
  90_000,
);
