// Opens a peer, and prints two CPU times in milliseconds: one for the whole process, and one for `Peer.open`
// alone.
import process from 'node:process';
import { Peer } from '../../../src/index.js';

const cpuMs = ({ user, system } = process.cpuUsage()): number => (user + system) / 1000;

const loaded = cpuMs();
const peer = await Peer.open({ port: 0, dataDir: process.argv[2] ?? '', log: { level: 'fatal' } });
process.stdout.write(JSON.stringify([cpuMs(), cpuMs() - loaded]));
await peer.close();
