import { Random } from '../../../src/model/base/random.ts';
import { LeaderClients, type KeyHistory, OUTCOMES } from './clients.ts';
import { VoterFaultInjector } from './faults.ts';
import { isLinearizable } from './linearizable.ts';
import { ANOMALIES } from './anomalies.ts';
import { checkLogs, keepEvidence, type ReportLine } from './report.ts';
import { VOTER_COUNT, VoterCluster } from './voters.ts';

/** The maximum number of keys into which each kind of anomaly is injected. */
const MAX_ANOMALIES = 50;

/**
 * Runs the test on five voters. If the test fails, their data, logs and history are kept for debugging.
 * @param signal ends the run early but cleanly
 */
export async function torture(minutes: number, seed: number, signal?: AbortSignal): Promise<ReportLine[]> {
  const history: string[] = [];
  const record = (line: object): unknown => history.push(JSON.stringify(line));
  const voters = new VoterCluster({
    configure: (index) => ({ buckets: { default: { policy: 'leader', forward: index < VOTER_COUNT - 1 } } }),
    hasFakeClocks: true,
  });
  const faults = new VoterFaultInjector(voters, Random.fromNumber(2 * seed), record);
  const clients = new LeaderClients(Random.fromNumber(2 * seed + 1), record);
  const ending = await runLoad({ voters, faults, clients }, minutes, signal)
    .catch((error: unknown) => ({ text: String(error), isWrong: true }))
    .finally(() => voters.close());
  const findings = [
    { text: `calls ${String(clients.kinds)}` },
    {
      text: `outcomes ${String(clients.outcomes)}`,
      isWrong: [...clients.outcomes.keys()].some((outcome) => !OUTCOMES.includes(outcome)),
    },
    { text: `faults ${String(faults.kinds)}` },
    { text: `victims ${String(faults.victims)}` },
    ...checkLogs(voters),
    ...checkHistory(clients.keys),
    ending,
  ];
  return [...findings, ...keepEvidence(voters, findings, history)];
}

async function runLoad(
  { voters, faults, clients }: { voters: VoterCluster; faults: VoterFaultInjector; clients: LeaderClients },
  minutes: number,
  signal?: AbortSignal,
): Promise<ReportLine> {
  await voters.open();
  const { peers } = voters.cluster;
  const until = performance.now() + minutes * 60_000;
  let isOver = false;
  const load = Promise.all(peers.map((peer) => clients.work(peer, () => !isOver)));
  try {
    await faults.run(() => performance.now() < until && signal?.aborted !== true);
  } finally {
    isOver = true;
    await load;
  }
  await voters.waitUntilConnected();
  await Promise.all(peers.map((peer) => clients.readAll(peer)));
  await voters.cluster.converged();
  if (!(await voters.usesOnlyProxies())) throw new Error('a link bypasses the proxies');
  return {
    text: 'every key was read at every peer, all peers converged, and no link bypasses the proxies',
  };
}

function checkHistory(keys: readonly KeyHistory[]): ReportLine[] {
  const wrong = keys.filter(({ calls }) => !isLinearizable(calls));
  const controls = Object.entries(ANOMALIES).map(([name, inject]) => {
    const injected = keys
      .map(({ calls }) => inject(calls))
      .filter((calls) => calls !== undefined)
      .slice(-MAX_ANOMALIES);
    const found = injected.filter((calls) => !isLinearizable(calls)).length;
    return {
      text: `${name}: injected ${injected.length}, detected ${found}`,
      isWrong: injected.length === 0 || found < injected.length,
    };
  });
  return [
    { text: `keys ${keys.length}: ${keys.length - wrong.length} linearizable` },
    ...wrong.map(({ name }) => ({ text: `the calls on ${name} are not linearizable`, isWrong: true })),
    ...controls,
  ];
}
