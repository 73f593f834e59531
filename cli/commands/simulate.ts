import type { CommandModule } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { printResult } from '../output.ts';
import { parseExperimentOptions } from '../simulate/options.ts';
import { formatReport } from '../simulate/report.ts';
import { SimulationProgress } from '../simulate/progress.ts';

export const command: CommandModule = {
  usage: {
    arguments: [],
    options: [
      ['--peers <n>', 'number of peers, 2 to 10000 (default: 10)'],
      [
        '--degree <n>',
        'the mean number of links per peer in a random graph, 1 to 64 (default: a full mesh up to 13 peers, else 5)',
      ],
      ['--loss <percent>', 'share of broadcast messages that are lost, 0 to 90 (default: 0)'],
      ['--crash <percent>', 'share of peers that crash and restart 5 s later, 0 to 100 (default: 0)'],
      [
        '--partition <time>',
        'split the cluster in two for this long, such as 500ms, 30s or 2m; up to 60m (default: no partition)',
      ],
      ['--delay <time>', 'latency of every link, up to 2s (default: random, 1 to 40 ms)'],
      [
        '--writes <n>',
        'writes in 10 s, 1 to 10000, and at most 10 million divided by --peers (default: 100)',
      ],
      ['--writers <n>', 'number of peers that write (default: all)'],
      ['--seed <n>', 'an integer; the same seed gives the same run (default: 1)'],
    ],
    details: `Runs the real replication code, and reports convergence time, hop counts and message cost. In a
      random graph, each peer's first writes cross nearly every link, so the cost of later writes is reported
      separately. Touches no data. Exits with code 5 if the peers do not converge within 10 minutes of virtual
      time.`,
    examples: [
      'simulate --peers 50 --degree 5 --loss 2 --crash 10 --partition 30s --seed 7',
      'simulate --peers 200 --writers 10 --writes 200',
      'simulate --peers 13 --writes 500 --delay 100ms',
      'simulate --json',
    ],
  },

  async run({ options, cliSession }) {
    const { runExperiment } = await import('../../simulator/experiment/experiment.ts');
    const clock = new SimulationProgress();
    const result = runExperiment(parseExperimentOptions(options), (progress) => clock.update(progress));
    clock.end();
    await printResult(cliSession, result, () => formatReport(result));
    return result.convergenceMs === null ? EXIT.timedOut : EXIT.done;
  },
};
