import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { Random } from '../../../src/model/base/random.js';
import { Clients, type Key, OUTCOMES } from './clients.js';
import { Faults } from './faults.js';
import { isLinearizable } from './linearizable.js';
import { PLANTS } from './plants.js';
import { Voters } from './voters.js';

/** Into so many keys each kind of error is planted. */
const MOST_PLANTS = 50;

/** One line of the result. */
export interface Finding {
  readonly text: string;
  readonly isWrong?: boolean;
}

/** Tortures five voters. If anything is wrong, their data, their logs and the history are kept. @param signal ends it early, in order */
export async function torture(minutes: number, seed: number, signal?: AbortSignal): Promise<Finding[]> {
  const history: string[] = [];
  const record = (line: object): unknown => history.push(JSON.stringify(line));
  const voters = new Voters();
  const faults = new Faults(voters, Random.fromNumber(2 * seed), record);
  const clients = new Clients(Random.fromNumber(2 * seed + 1), record);
  const ending = await play({ voters, faults, clients }, minutes, signal)
    .catch((error: unknown) => ({ text: String(error), isWrong: true }))
    .finally(() => voters.close());
  const findings = [
    { text: `calls ${String(clients.kinds)}` },
    {
      text: `outcomes ${String(clients.outcomes)}`,
      isWrong: [...clients.outcomes.keys()].some((one) => !OUTCOMES.includes(one)),
    },
    { text: `faults ${String(faults.kinds)}` },
    { text: `victims ${String(faults.victims)}` },
    ...judgeLogs(voters),
    ...judgeHistory(clients.keys),
    ending,
  ];
  const { folder, peers } = voters.cluster;
  if (findings.some(({ isWrong }) => isWrong)) {
    writeFileSync(join(folder, 'history.ndjson'), history.join('\n'));
    for (const { name, log } of peers) writeFileSync(join(folder, `${name}.log`), log);
    findings.push({ text: `history, logs and data are in ${folder}` });
  } else rmSync(folder, { recursive: true });
  return findings;
}

async function play(
  { voters, faults, clients }: { voters: Voters; faults: Faults; clients: Clients },
  minutes: number,
  signal?: AbortSignal,
): Promise<Finding> {
  await voters.open();
  const { peers } = voters.cluster;
  const until = performance.now() + minutes * 60_000;
  let isOver = false;
  const load = Promise.all(peers.map((peer) => clients.work(peer, () => !isOver)));
  try {
    await faults.play(() => performance.now() < until && signal?.aborted !== true);
  } finally {
    isOver = true;
    await load;
  }
  await voters.untilWhole();
  await Promise.all(peers.map((peer) => clients.readAll(peer)));
  await voters.cluster.converged();
  if (!(await voters.isTight())) throw new Error('a link leads around the proxies');
  return {
    text: 'every key was read again at every peer, all hold the same, no link leads around the proxies',
  };
}

function judgeLogs({ elections, all }: Voters): Finding[] {
  const terms = new Set(elections.map(({ term }) => term)).size;
  const errors = all.flatMap(({ peer }) => peer.log.match(/^\{"level":[56]0.*/gm) ?? []);
  return [
    {
      text: `terms ${elections.at(-1)?.term ?? 0}: ${elections.length} leaders in ${terms} of them`,
      isWrong: terms !== elections.length,
    },
    { text: `errors in the logs ${errors.length} ${errors[0] ?? ''}`.trim(), isWrong: errors.length > 0 },
  ];
}

function judgeHistory(keys: readonly Key[]): Finding[] {
  const wrong = keys.filter(({ calls }) => !isLinearizable(calls));
  const controls = Object.entries(PLANTS).map(([name, plant]) => {
    const planted = keys
      .map(({ calls }) => plant(calls))
      .filter((calls) => calls !== undefined)
      .slice(-MOST_PLANTS);
    const found = planted.filter((calls) => !isLinearizable(calls)).length;
    return {
      text: `${name}: planted ${planted.length}, found ${found}`,
      isWrong: found < Math.max(1, planted.length),
    };
  });
  return [
    { text: `keys ${keys.length}: ${keys.length - wrong.length} linearizable` },
    ...wrong.map(({ name }) => ({ text: `no order explains the calls on ${name}`, isWrong: true })),
    ...controls,
  ];
}
