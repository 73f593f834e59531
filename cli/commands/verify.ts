import { RumeurError } from '../../src/model/base/errors.js';
import type { CommandModule } from '../command.js';
import { EXIT } from '../exit-codes.js';
import { print } from '../output.js';
import type { CliSession } from '../session.js';
import { comparePeers, formatComparisons } from '../verify-peers.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[peer]', 'the address, the name or the id of a linked peer (default: all of them)']],
    options: [['--store', 'check the data directory of the config instead; its peer must not run']],
    details: `Tells who lacks how many writes, too. Nothing is changed; what differs is repaired by itself within seconds.
Compares all buckets unless --bucket names one. With --store it reads the whole data directory and tells where it is
damaged. Exit code 0 when nothing differs, 4 when something does.`,
    examples: ['config1 verify', 'config1 verify localhost:3002 --json', 'config1 verify --store'],
  },

  async run({ session, arguments: [peer], options }) {
    if (options['store'] === true) return verifyStore(session, peer);
    const comparisons = await comparePeers(session, peer);
    const isEqual = comparisons.every(({ result }) => result === 'equal');
    const json = (): string => `${JSON.stringify({ equal: isEqual, comparisons })}\n`;
    await print(session.json ? json() : formatComparisons(comparisons));
    return isEqual ? EXIT.done : EXIT.refused;
  },
};

async function verifyStore(session: CliSession, peer: string | undefined): Promise<number> {
  if (peer !== undefined) {
    const hint = 'leave out one of the two';
    throw new RumeurError('ARGUMENT_INVALID', `both --store and the peer ${peer}`, { hint });
  }
  const { checkStore, formatStoreReport: storeText } = await import('../verify-store.js');
  const report = await checkStore(session);
  const isSound = report.problems.length === 0;
  const json = (): string => `${JSON.stringify({ sound: isSound, ...report })}\n`;
  await print(session.json ? json() : storeText(report));
  return isSound ? EXIT.done : EXIT.refused;
}
