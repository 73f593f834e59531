// Opens a peer, and prints two CPU times in milliseconds: one for the whole process, and one for `Peer.open`
// alone.
import process from 'node:process';
import { Peer } from '../../../src/index.js';
import { readOwnCpuMs } from '../../harness/cpu-time.js';

const loaded = readOwnCpuMs();
const peer = await Peer.open({ port: 0, dataDir: process.argv[2] ?? '', log: { level: 'fatal' } });
const processMs = readOwnCpuMs();
process.stdout.write(JSON.stringify({ processMs, openMs: processMs - loaded }));
await peer.close();
