// An application with an embedded peer. Each SIGUSR2 alternately allocates and releases 62 MB of heap.
import { readFileSync } from 'node:fs';
import { Peer } from '../../../src/index.ts';

const config = JSON.parse(readFileSync(process.argv[2], 'utf8'));
const peer = await Peer.open({ ...config, storage: 'memory' });
const allocate64Kib = () => new Array(8192).fill(0.5);
let ballast = [];
process.on('SIGUSR2', () => {
  if (ballast.length > 0) ballast = [];
  else ballast = Array.from({ length: 1000 }, allocate64Kib);
});
console.log(`ready host ${peer.url} ${peer.id}`);
