import { Command } from 'commander';
import { parsePositive } from '../../tools/parse-positive.ts';
import { type FleetTortureOptions, tortureFleet } from './run.ts';
import { formatSecondsSince } from './wait-for-peers.ts';

/** A third of the peers must include the three seeds. */
const MIN_PEERS = 9;

const command = new Command('npm run torture -- fleet')
  .description(
    'Kills and restarts a third of a fleet of real peers under load, then partitions and heals it. Each peer needs about 80 MB.',
  )
  .option('--peers <n>', `number of peers, at least ${MIN_PEERS}`, parsePositive, 100)
  .option('--secure', 'run the peers in secure mode, with a shared secret', false)
  .option('--seed <n>', 'seed for the choice of writers and keys', parsePositive, 1)
  .parse();
const options = command.opts<FleetTortureOptions>();
if (!Number.isInteger(options.peers) || options.peers < MIN_PEERS) {
  command.error(`error: --peers must be an integer of at least ${MIN_PEERS}, got ${options.peers}`);
}

// Without a handler, a signal would skip the exit handler that kills the peers.
for (const signal of ['SIGINT', 'SIGTERM']) process.on(signal, () => process.exit(1));

const begin = performance.now();
await tortureFleet(options);
console.log(`passed in ${formatSecondsSince(begin)}`);
