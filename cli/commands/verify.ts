import { RumeurError } from '../../src/model/base/errors.ts';
import type { CommandModule } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { printResult } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { comparePeers, formatComparisons } from '../verify/compare-peers.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[peer]', 'the address, name or id of a peer (default: all linked peers)']],
    options: [['--store', 'check the data directory of the config instead; the peer must be stopped']],
    details: `Compares all buckets, or --bucket, and counts the missing writes. Changes nothing: the peers
      repair differences within seconds. Exits with code 4 for a difference, or with --store for corruption.`,
    examples: ['config1 verify', 'config1 verify localhost:3002 --json', 'config1 verify --store'],
  },

  async run({ cliSession, arguments: [peer], options }) {
    if (options['store'] === true) return verifyStore(cliSession, peer);
    const comparisons = await comparePeers(cliSession, peer);
    const isEqual = comparisons.every(({ result }) => result === 'equal');
    await printResult(cliSession, { equal: isEqual, comparisons }, () => formatComparisons(comparisons));
    return isEqual ? EXIT.done : EXIT.refused;
  },
};

async function verifyStore(cliSession: CliSession, peer: string | undefined): Promise<number> {
  if (peer !== undefined) {
    const hint = 'use only one of them';
    throw new RumeurError('ARGUMENT_INVALID', `cannot use both --store and a peer (${peer})`, { hint });
  }
  const { checkStore, formatStoreReport } = await import('../verify/check-store.ts');
  const report = await checkStore(cliSession);
  const isSound = report.problems.length === 0;
  await printResult(cliSession, { sound: isSound, ...report }, () => formatStoreReport(report));
  return isSound ? EXIT.done : EXIT.refused;
}
