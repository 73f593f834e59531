import { isKnownTarget } from '../../src/reporting/health/bucket-checks.ts';
import { getNamesById } from '../../src/reporting/health/peer-conditions.ts';
import type { ClusterStatus, Trace } from '../../src/contract/schemas/diagnostics.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { type CommandModule, getArgument } from '../command.ts';
import { printResult } from '../output.ts';
import { formatTable } from '../format/table.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key whose latest write is traced']],
    details: `Prints a row for each peer, in order of arrival. Each peer keeps this information in memory for
      at least its last 5,000 writes.`,
    examples: ['config1 trace MonChamp'],
  },

  async run(context) {
    const { cliSession } = context;
    const client = await cliSession.connect();
    const key = getArgument(context, 0);
    const { bucket, shard, writes } = (await client.call('explain', key, cliSession.eventOptions())).value;
    const oldestFirst = writes.toSorted((a, b) => (a.timestamp < b.timestamp ? -1 : 1));
    const last = oldestFirst.at(-1);
    if (!last) throw new RumeurError('NOT_FOUND', `this peer has no write for key ${JSON.stringify(key)}`);
    const [trace, clusterStatus] = await Promise.all([
      client.call('trace', last.version, { bucket, shard }),
      client.call('clusterStatus', {}),
    ]);
    await printResult(cliSession, trace.value, () => formatTrace(trace.value, clusterStatus.value));
    return undefined;
  },
};

function formatTrace({ bucket, arrivals }: Trace, clusterStatus: ClusterStatus): string {
  const names = getNamesById(clusterStatus);
  const getPeerName = (id: string | null): string => (id === null ? '-' : (names.get(id) ?? id));
  const rows = arrivals.map(({ peer, ms, via, from, hops }) => [
    getPeerName(peer),
    ms === null ? '-' : `${ms} ms`,
    via ?? 'has it',
    getPeerName(from),
    String(hops ?? '-'),
  ]);
  const reached = new Set(arrivals.map(({ peer }) => peer));
  const others = clusterStatus.peers
    .filter((peer) => !reached.has(peer.id) && isKnownTarget(clusterStatus, peer, bucket))
    .map(({ name, status }) => [name, '-', status ? 'not yet' : 'no response', '-', '-']);
  return formatTable(['peer', 'after', 'via', 'from', 'hops'], [...rows, ...others]);
}
