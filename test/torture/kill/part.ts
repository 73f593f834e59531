import { Random } from '../../../src/model/base/random.js';
import type { Place } from '../../e2e/chaos/field.js';
import {
  type CaseResult,
  type Context,
  numbered,
  type OpenPart,
  type Part,
  type Problem,
} from '../run/part.js';
import { isCompacting } from '../tools/segments.js';
import { faultsIn, readStore } from '../tools/store.js';
import { drawMoment } from './moments.js';
import { World } from './world.js';

/** Kills of one cluster, after which all of it is judged. */
const CHUNK = 20;

/** `kill -9` and its like under mixed load. */
export const kill: Part = {
  name: 'kill',
  about:
    'kill -9 of one of three peers under load of all policies; its own disk must have every write that it acknowledged, and so must all peers in the end',
  tools: [],
  count: 200,
  workers: 1,
  open: (context, count) => Promise.resolve(new Kill(context, count)),
};

export class Kill implements OpenPart {
  readonly chunk = CHUNK;
  readonly cases: readonly string[];
  readonly #context: Context;

  constructor(context: Context, count: number) {
    this.#context = context;
    this.cases = numbered(count);
  }

  async *run(ids: readonly string[]): AsyncIterable<CaseResult> {
    const { seed } = this.#context;
    const random = Random.fromNumber(seed * 1_000_003 + Number(ids[0]));
    const world = await World.open(random);
    let last: CaseResult | undefined;
    try {
      for (const id of ids) {
        if (last) yield last;
        last = await strike(id, world, random);
        // With one peer less there is nothing to go on with.
        if (last.problems.some(({ kind }) => kind === 'broken')) {
          yield last;
          return;
        }
      }
      const problems = await world.judge().catch((error: unknown): string[] => [String(error)]);
      // They belong to all kills of this cluster.
      if (last) yield { ...last, problems: [...last.problems, ...problems.map(judged)] };
    } finally {
      await world.close();
    }
  }

  close(): Promise<void> {
    return Promise.resolve();
  }
}

async function strike(id: string, world: World, random: Random): Promise<CaseResult> {
  const moment = drawMoment(random);
  const place = random.pick(world.field.places);
  if (!place) throw new Error('there are no peers');
  const problems: Problem[] = [];
  let outcome = 'came back';
  try {
    const aftermath = await moment.strike(world, place, random);
    if (isCompacting(place.peer.dataDir)) outcome += ' from a compaction';
    problems.push(...(await problemsOf(world, place)));
    await world.field.start(place);
    await aftermath?.();
  } catch (error) {
    problems.push({ kind: 'broken', text: String(error) });
  }
  return { id, group: moment.name, outcome, problems };
}

/** What the dead peer left, without the help of the others. */
async function problemsOf(world: World, { number, peer }: Place): Promise<Problem[]> {
  const { covers, problems } = await readStore(peer.dataDir);
  const lost = (world.acknowledged.get(number) ?? []).filter(
    ({ bucket, version }) => !covers(bucket, version),
  );
  return [
    ...[...problems, ...(await faultsIn(peer.dataDir))].map((text) => ({ kind: 'corrupt', text })),
    ...(lost.length > 0 ? [{ kind: 'lost', text: `${peer.name}: ${JSON.stringify(lost)}` }] : []),
  ];
}

const judged = (text: string): Problem => ({ kind: 'judged', text });
