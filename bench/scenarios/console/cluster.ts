// A child process that runs many in-memory peers, which write in round-robin order. Its arguments are the
// number of peers and the number of writes per second.
import { Peer } from '../../../src/index.js';
import { buildKey, buildValue } from '../../harness/test-data.js';

const KEYS = 2_000;
const EVERY_MS = 100;

const [count = 0, rate = 0] = process.argv.slice(2).map(Number);
const peers: Peer[] = [];
process.on('disconnect', () => process.exit());
for (let i = 1; i <= count; i++) {
  const seeds = peers.slice(-2).map(({ url }) => url);
  peers.push(
    await Peer.open({
      name: `peer${i}`,
      port: 0,
      storage: 'memory',
      peers: seeds,
      gossip: { fullMeshMaxPeers: 8, activeViewSize: 5 },
      log: { level: 'error' },
    }),
  );
}
await Promise.all(peers.map((peer) => peer.whenSynced()));

const begunAt = performance.now();
let written = 0;
let turn = 0;
setInterval(() => {
  const peer = peers[turn % count] as Peer;
  turn++;
  const elapsedSeconds = (performance.now() - begunAt) / 1000;
  const due = rate * elapsedSeconds;
  for (; written < due; written++) {
    void peer.set(buildKey('k', written % KEYS), buildValue(written));
  }
}, EVERY_MS);

process.on('message', () => {
  globalThis.gc?.();
  process.send?.(process.memoryUsage().heapUsed);
});
process.send?.(peers[0]?.url ?? '');
