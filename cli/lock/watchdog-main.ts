// Entry point of the watchdog process that `startWatchdog` spawns.
import { runWatchdog } from './watchdog.js';

const marker = process.argv[2];
// An empty marker would match every process.
if (marker) await runWatchdog(marker);
process.exit(marker ? 0 : 2);
