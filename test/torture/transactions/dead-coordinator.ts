/** Measures how long the keys of a killed coordinator stay unusable. */
import { setTimeout } from 'node:timers/promises';
import type { Socket } from 'socket.io-client';
import type { Random } from '../../../src/model/base/random.ts';
import { eventually } from '../../tools/eventually.ts';
import type { Ack } from '../../tools/socket-client.ts';
import type { ReportLine } from '../leader/report.ts';
import type { VoterProcess } from '../leader/voters.ts';
import { type BankCluster, ELECTION_TIMEOUT_MS } from './bank-cluster.ts';
import { BUCKETS } from './ledger.ts';

/** Each key has its own stream of transactions, so one kill interrupts them at different steps. */
const KEYS = ['probe-1', 'probe-2', 'probe-3', 'probe-4'];
const LOAD_MS = [0, 100] as const;
const POLL = { withinMs: 30_000, everyMs: 50 };

export interface CoordinatorKill {
  /** The time from the kill until another peer has written each key in each bucket. */
  readonly usableAfterMs: number;
  /** Whether one of those writes met a lock. */
  readonly leftLocks: boolean;
}

/**
 * Kills a random peer of a healthy cluster while it coordinates transactions, and then restarts it. The peer
 * may also lead some of the buckets.
 * @throws Error if a key stays locked
 */
export async function killCoordinator(cluster: BankCluster, random: Random): Promise<CoordinatorKill> {
  await cluster.waitUntilHealthy();
  const victim = random.pick(cluster.all) as VoterProcess;
  const { peer: survivor } = random.pick(cluster.all.filter((voter) => voter !== victim)) as VoterProcess;
  const socket = await victim.peer.socket();
  let commits = 0;
  const streams = KEYS.map((key) => commitUntilClosed(socket, key, () => commits++));
  await eventually(`${victim.peer.name} commits`, () => commits >= KEYS.length, POLL);
  await setTimeout(random.integer(...LOAD_MS));
  const killedAt = performance.now();
  // Send the signal first, because `kill` would close the client's connection before it.
  process.kill(victim.peer.pid as number, 'SIGKILL');
  await victim.peer.kill();
  let leftLocks = false;
  const write = async (key: string, bucket: string): Promise<boolean> => {
    const { ok, error } = await survivor.call('incr', key, 0, { bucket });
    if (error?.code === 'KEY_LOCKED') leftLocks = true;
    return ok;
  };
  await Promise.all(
    KEYS.flatMap((key) =>
      BUCKETS.map((bucket) => eventually(`${key} in ${bucket} is usable`, () => write(key, bucket), POLL)),
    ),
  );
  const usableAfterMs = performance.now() - killedAt;
  await Promise.all([...streams, cluster.start(victim)]);
  return { usableAfterMs, leftLocks };
}

async function commitUntilClosed(socket: Socket, key: string, onCommit: () => void): Promise<void> {
  const items = BUCKETS.map((bucket) => ({ bucket, key, incr: 1 }));
  while (socket.connected) {
    // The call rejects when the connection closes.
    const ack = await (socket.emitWithAck('txn', items) as Promise<Ack>).catch(() => undefined);
    if (ack?.ok) onCommit();
  }
}

/**
 * Checks that each interrupted transaction was applied in all buckets or in none. Call it when no transaction
 * is pending.
 */
export async function checkInterrupted({ all }: BankCluster): Promise<ReportLine> {
  const read = (key: string, bucket: string): unknown =>
    all[0]?.peer.value('get', key, { bucket, consistency: 'linearizable' });
  const counts = await Promise.all(
    KEYS.map((key) => Promise.all(BUCKETS.map((bucket) => read(key, bucket)))),
  );
  return {
    text: `commits of killed coordinators, by key and bucket ${JSON.stringify(counts)}`,
    isWrong: counts.some((ofKey) => new Set(ofKey).size > 1),
  };
}

/** @param maxTimeouts the longest allowed time until the keys are usable, in election timeouts */
export function reportKills(kills: readonly CoordinatorKill[], maxTimeouts: number): ReportLine {
  const times = kills.map(({ usableAfterMs }) => usableAfterMs / ELECTION_TIMEOUT_MS).sort((a, b) => a - b);
  const median = times[Math.floor(times.length / 2)] ?? NaN;
  const longest = times.at(-1) ?? NaN;
  const locked = kills.filter(({ leftLocks }) => leftLocks).length;
  return {
    text: `killed coordinators ${kills.length}: ${locked} left locks; their keys were usable after ${median.toFixed(1)} election timeouts (median), and at most ${longest.toFixed(1)}`,
    isWrong: locked === 0 || longest > maxTimeouts,
  };
}
