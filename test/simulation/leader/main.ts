/* `npm run simulate -- leader`: worlds whose bucket has a leader, seed after seed. */
import { fileURLToPath } from 'node:url';
import { Command } from 'commander';
import { whole } from '../long/options.js';
import { Progress } from '../long/progress.js';
import { type Mutant, MUTANTS } from './mutants.js';
import { mutate } from './mutate.js';
import { play } from './play.js';

/** From `dist/`. */
const ROOT = fileURLToPath(new URL('../../../..', import.meta.url));

const { seeds, from, mutants } = new Command('npm run simulate -- leader')
  .description(
    'Breaks simulated clusters whose bucket has a leader, on one core; the exit code is 1 where a seed fails.',
  )
  .option('--seeds <n>', 'how many seeds', whole, 1000)
  .option('--from <n>', 'the first seed', whole, 1)
  .option(
    '--mutants [rule]',
    'take each rule out in turn, or those whose names begin so: then a seed must fail',
  )
  .parse()
  .opts<{ seeds: number; from: number; mutants?: string | true }>();

const say = (line: string): void => void process.stdout.write(`${line}\n`);

function playAll(): void {
  const progress = new Progress(seeds);
  const sums = new Map<string, number>();
  for (let seed = from; seed < from + seeds; seed++) {
    const begin = performance.now();
    const played = play(seed);
    if ('tally' in played) {
      for (const [name, count] of Object.entries(played.tally)) sums.set(name, (sums.get(name) ?? 0) + count);
      progress.add(1, 0, (performance.now() - begin) / 1000, played.tally.virtualMs / 1000);
    } else {
      say(`seed ${seed}: ${played.kind}, ${played.message}`);
      progress.add(1, 1, 0, 0);
      process.exitCode = 1;
    }
  }
  progress.end();
  say([...sums].map(([name, sum]) => `${name} ${sum.toLocaleString('en-US')}`).join(', '));
}

async function hunt(mutant: Mutant): Promise<void> {
  const playMutant = await mutate(ROOT, mutant);
  for (let seed = from; seed < from + seeds; seed++) {
    const played = playMutant(seed);
    if ('kind' in played && mutant.found.test(played.kind)) {
      say(`| ${mutant.name} | ${played.kind} | ${seed} |`);
      return;
    }
  }
  say(`| ${mutant.name} | NOT FOUND | |`);
  process.exitCode = 1;
}

if (mutants === undefined) playAll();
else
  for (const mutant of MUTANTS) if (mutants === true || mutant.name.startsWith(mutants)) await hunt(mutant);
