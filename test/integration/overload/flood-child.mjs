/**
 * Runs a peer and, in the same process, a writer that never awaits its writes. Prints the results as JSON.
 * Arguments: data directory, durability, value size in bytes, duration in milliseconds.
 */
import { performance } from 'node:perf_hooks';
import { memoryUsage } from 'node:process';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { Peer } from '../../../src/index.ts';

const [dataDir, durability, valueBytes, ms] = process.argv.slice(2);
const peer = await Peer.open({
  port: 0,
  dataDir,
  durability,
  limits: { pendingWrites: 200 },
  log: { level: 'silent' },
});
const value = 'x'.repeat(Number(valueBytes));
/** The number of writes issued per event loop turn. It deliberately exceeds the memory for waiting calls. */
const WRITES_PER_TURN = 500;
const codes = {};
let written = 0;
let inFlight = 0;
let peak = 0;
let slowest = 0;

function write(i) {
  inFlight++;
  peer.set(`key ${i % 500}`, value).then(
    () => {
      written++;
      inFlight--;
    },
    ({ code }) => {
      codes[code] = (codes[code] ?? 0) + 1;
      inFlight--;
    },
  );
}

/**
 * Returns the memory in use. Memory-mapped files are excluded, because the OS can reclaim them at any time.
 */
const usedMemory = () => memoryUsage().heapUsed + memoryUsage().external;

await peer.set('beside', 1);
const before = usedMemory();
const until = performance.now() + Number(ms);
for (let issued = 0; performance.now() < until; issued += WRITES_PER_TURN) {
  for (let i = 0; i < WRITES_PER_TURN; i++) write(issued + i);
  const startedAt = performance.now();
  await peer.get('beside');
  await nextTurn();
  slowest = Math.max(slowest, performance.now() - startedAt);
  peak = Math.max(peak, usedMemory() - before);
}
while (inFlight > 0) await nextTurn();
console.log(JSON.stringify({ written, codes, peakBytes: peak, slowestMs: slowest }));
await peer.close();
