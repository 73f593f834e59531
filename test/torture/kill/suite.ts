import { Random } from '../../../src/model/base/random.ts';
import type { PeerSlot } from './testbed.ts';
import {
  type CaseResult,
  type SuiteContext,
  numbered,
  SEEDS_PER_RUN,
  type OpenSuite,
  type Suite,
  type Problem,
} from '../run/suite.ts';
import { isCompacting } from '../tools/segments.ts';
import { findCorruption, readStore } from '../tools/store.ts';
import { drawKillScenario } from './scenarios.ts';
import { LoadedCluster } from './loaded-cluster.ts';

/** Number of kills per cluster. The whole cluster is checked after the last one. */
const CHUNK = 20;

/** `kill -9` and other unclean exits under mixed load. */
export const kill: Suite = {
  name: 'kill',
  about:
    'Kills one of three peers under load on all policies. Each write that the peer acknowledged must be on its own disk, and must eventually reach every peer',
  tools: [],
  count: 200,
  workers: 1,
  open: (context, count) => Promise.resolve(new KillSuite(context, count)),
};

class KillSuite implements OpenSuite {
  readonly chunk = CHUNK;
  readonly cases: readonly string[];
  readonly #context: SuiteContext;

  constructor(context: SuiteContext, count: number) {
    this.#context = context;
    this.cases = numbered(count);
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    const { seed } = this.#context;
    const random = Random.fromNumber(seed * SEEDS_PER_RUN + Number(ids[0]));
    const world = await LoadedCluster.open(random);
    let last: CaseResult | undefined;
    try {
      for (const id of ids) {
        if (last) yield last;
        last = await runKill(id, world, random);
        // The cluster cannot continue with a peer missing.
        if (last.problems.some(({ kind }) => kind === 'broken')) {
          yield last;
          return;
        }
      }
      const problems = await world.check().catch((error: unknown): string[] => [String(error)]);
      // Attach the problems of the final check to the last case, although any kill in this cluster may have
      // caused them.
      if (last) yield { ...last, problems: [...last.problems, ...problems.map(toProblem)] };
    } finally {
      await world.close();
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

async function runKill(id: string, world: LoadedCluster, random: Random): Promise<CaseResult> {
  const scenario = drawKillScenario(random);
  const slot = random.pick(world.testbed.slots);
  if (!slot) throw new Error('there are no peers');
  const problems: Problem[] = [];
  let outcome = 'recovered';
  try {
    const afterRestart = await scenario.kill(world, slot, random);
    if (isCompacting(slot.peer.dataDir)) outcome += ' from a compaction';
    problems.push(...(await checkStore(world, slot)));
    await world.testbed.start(slot);
    await afterRestart?.();
  } catch (error) {
    problems.push({ kind: 'broken', text: String(error) });
  }
  return { id, group: scenario.name, outcome, problems };
}

/** Checks the store of the killed peer on its own, before any neighbour can repair it. */
async function checkStore(world: LoadedCluster, { number, peer }: PeerSlot): Promise<Problem[]> {
  const { covers, problems } = await readStore(peer.dataDir);
  const acknowledged = world.acknowledged.get(number) ?? [];
  const lost = acknowledged.filter(({ bucket, version }) => !covers(bucket, version));
  const corruptions = await findCorruption(peer.dataDir);
  const found = [...problems, ...corruptions].map((text) => ({ kind: 'corrupt', text }));
  if (lost.length > 0) found.push({ kind: 'lost', text: `${peer.name}: ${JSON.stringify(lost)}` });
  return found;
}

const toProblem = (text: string): Problem => ({ kind: 'final check', text });
