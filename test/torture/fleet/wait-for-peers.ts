import { setTimeout as sleep } from 'node:timers/promises';
import type { FleetPeer } from '../../tools/peer-fleet.ts';

/** Among 100 members, the slowest wait takes a few announcement intervals of 50 s. */
const TIMEOUT_MS = 300_000;
const POLL_MS = 250;
const PROGRESS_MS = 15_000;

/** Describes what is still wrong at a peer, or returns `undefined`. */
export type PeerCheck = (peer: FleetPeer) => Promise<string | undefined> | string | undefined;

export const formatSecondsSince = (time: number): string =>
  `${((performance.now() - time) / 1000).toFixed(1)} s`;

/**
 * Waits until all peers pass the check in a row, and prints how long that took. It asks one peer at a time,
 * and stays with a peer that fails, so that the polling adds little load.
 * @throws Error after five minutes, or as soon as a peer has crashed
 */
export async function waitForPeers(
  what: string,
  peers: readonly FleetPeer[],
  check: PeerCheck,
): Promise<void> {
  const begin = performance.now();
  let printedAt = begin;
  let position = 0;
  let passed = 0;
  while (passed < peers.length) {
    const crashed = peers.find((peer) => !peer.process.running);
    if (crashed) throw new Error(`${crashed.name} has crashed`);
    const peer = peers[position % peers.length] as FleetPeer;
    const problem = await runCheck(check, peer);
    if (problem === undefined) {
      passed++;
      position++;
      continue;
    }
    passed = 0;
    const now = performance.now();
    const state = `waiting until ${what}: ${peer.name} ${problem}`;
    if (now - begin > TIMEOUT_MS) throw new Error(`timed out ${state}`);
    if (now - printedAt > PROGRESS_MS) {
      printedAt = now;
      console.error(`  ${state}`);
    }
    await sleep(POLL_MS);
  }
  console.log(`  ${what} after ${formatSecondsSince(begin)}`);
}

async function runCheck(check: PeerCheck, peer: FleetPeer): Promise<string | undefined> {
  try {
    return await check(peer);
  } catch (error) {
    return `fails with ${String(error)}`;
  }
}
