/*
 * Runs a peer like `rumeur <config> start`, but with small log segments, so that the log constantly starts
 * new segments and compacts old ones. The first argument is the config path.
 */
import { Peer } from '../../../src/index.ts';
import { useSmallSegments } from '../tools/small-segments.ts';
import { EXIT_SIGNAL } from './signal.ts';

useSmallSegments();
process.on(EXIT_SIGNAL, () => process.exit(0));
const peer = await Peer.open(process.argv[2] ?? '');
process.on('SIGTERM', () => void peer.close().then(() => process.exit(0)));
process.stdout.write(`ready ${peer.name} ${peer.url} ${peer.id}\n`);
