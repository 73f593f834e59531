import { Random } from '../../../src/model/base/random.ts';
import { VoterFaultInjector } from '../leader/faults.ts';
import { checkLogs, keepEvidence, type ReportLine } from '../leader/report.ts';
import { BankClients } from './bank-clients.ts';
import { BankCluster } from './bank-cluster.ts';
import { checkInterrupted, type CoordinatorKill, killCoordinator, reportKills } from './dead-coordinator.ts';

/** The run alternates between this much time of random faults and one measured kill of a coordinator. */
const FAULTS_MS = 10_000;
/** A short run adds kills, up to this number, until one has left locks. */
const MAX_KILLS_WITHOUT_LOCKS = 10;

export interface BankRunOptions {
  readonly minutes: number;
  readonly seed: number;
  /** How many election timeouts the keys of a killed coordinator may stay unusable. */
  readonly maxTimeouts: number;
  /** Ends the run early but cleanly. */
  readonly signal?: AbortSignal;
  readonly onProgress?: (text: string) => void;
}

/** Runs bank transfers under faults. If the test fails, the data, logs and history are kept for debugging. */
export async function tortureBank({
  minutes,
  seed,
  maxTimeouts,
  signal,
  onProgress,
}: BankRunOptions): Promise<ReportLine[]> {
  const history: string[] = [];
  const record = (line: object): unknown => history.push(JSON.stringify(line));
  const random = Random.fromNumber(2 * seed);
  const cluster = new BankCluster();
  const faults = new VoterFaultInjector(cluster, random, record);
  const clients = new BankClients(Random.fromNumber(2 * seed + 1), record);
  const kills: CoordinatorKill[] = [];

  const injectFaults = async (): Promise<void> => {
    const until = performance.now() + minutes * 60_000;
    const isBefore = (time: number): boolean => performance.now() < time && signal?.aborted !== true;
    const needsLocks = (): boolean =>
      kills.length < MAX_KILLS_WITHOUT_LOCKS && !kills.some(({ leftLocks }) => leftLocks);
    while (isBefore(until) || needsLocks()) {
      const faultsUntil = Math.min(until, performance.now() + FAULTS_MS);
      await faults.run(() => isBefore(faultsUntil));
      const kill = await killCoordinator(cluster, random);
      kills.push(kill);
      record({ fault: 'killed coordinator', ...kill, end: performance.now() });
      const secondsLeft = Math.max(0, Math.round((until - performance.now()) / 1000));
      onProgress?.(
        `${secondsLeft} s left; a killed coordinator's keys were usable after ${Math.round(kill.usableAfterMs)} ms`,
      );
    }
  };
  const run = async (): Promise<ReportLine[]> => {
    await cluster.open();
    await clients.open(cluster.all.map(({ peer }) => peer.url));
    let isOver = false;
    const load = clients.work(() => !isOver);
    try {
      await injectFaults();
    } finally {
      isOver = true;
      await load;
    }
    await cluster.waitUntilHealthy();
    await cluster.waitUntilSettled();
    await clients.readAll();
    const interrupted = await checkInterrupted(cluster);
    if (!(await cluster.usesOnlyProxies())) throw new Error('a link bypasses the proxies');
    return [
      interrupted,
      { text: 'no transaction is pending, all copies converged, and no link bypasses the proxies' },
    ];
  };

  const ending = await run()
    .catch((error: unknown) => [{ text: String(error), isWrong: true }])
    .finally(() => Promise.all([clients.close(), cluster.close()]));
  const findings = [
    { text: `faults ${String(faults.kinds)}` },
    ...checkLogs(cluster),
    ...clients.report(),
    reportKills(kills, maxTimeouts),
    ...ending,
  ];
  return [...findings, ...keepEvidence(cluster, findings, history)];
}
