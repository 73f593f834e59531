// Entry point of the watchdog process that `startWatchdog` spawns.
import { runWatchdog } from './watchdog.ts';

const USAGE_EXIT_CODE = 2;

const marker = process.argv[2];
// An empty marker would match every process.
if (!marker) process.exit(USAGE_EXIT_CODE);
await runWatchdog(marker);
process.exit(0);
