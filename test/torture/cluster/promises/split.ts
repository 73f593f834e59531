/** What the checks of a long fault know about the cluster, and how they report a broken promise. */
import assert from 'node:assert/strict';
import { setTimeout as sleep } from 'node:timers/promises';
import { type Database, type ErrorCode, RumeurError } from '../../../../src/index.ts';
import type { BucketRoles } from '../availability.ts';
import { readClockWithoutLag } from '../machine-lag.ts';
import type { PlannedBucket } from '../plan.ts';
import { describeError } from '../recorder.ts';
import type { Deployment } from '../testbed/deployment.ts';
import type { OperatedPeer } from '../testbed/operated-peer.ts';

/** Shorter than the longest interval of anti-entropy, so that a broadcast must deliver a write. */
const MAX_DELIVERY_MS = 5000;
const POLL_MS = 200;

/** A peer, and a client that uses only this peer. */
export interface Site {
  readonly peer: OperatedPeer;
  readonly db: Database;
  /** The names of the peers that it reaches during the fault, including its own. Empty if it does not run. */
  readonly group: readonly string[];
}

export type PlacedBucket = PlannedBucket & BucketRoles;

export interface Split {
  readonly deployment: Deployment;
  readonly sites: readonly Site[];
  /** The sites whose peers run during the fault. */
  readonly running: readonly Site[];
  readonly buckets: readonly PlacedBucket[];
  /** No other step uses keys with this prefix. */
  readonly prefix: string;
}

/** The phases of a check. The function that returns them has run before the fault. */
export interface FaultCheck {
  /** Runs before any peer can have noticed the fault. */
  atOnce?(): Promise<unknown>;
  /** Runs once the peers and clients have had the time to fail over. The fault lasts until it has ended. */
  afterFailover?(): Promise<unknown>;
  /** Runs as soon as the fault has ended, while some peers are still behind. */
  atHealing?(): Promise<unknown>;
  /** Runs when the fault has ended, and the cluster is stable again. */
  afterRecovery?(): Promise<unknown>;
}

export const listReachable = ({ running }: Split, { group }: Site): Site[] =>
  running.filter(({ peer }) => group.includes(peer.name));

/** Records a violation if `test` throws. */
export async function check({ deployment }: Split, promise: string, test: () => unknown): Promise<void> {
  const { recorder } = deployment;
  try {
    await test();
    recorder.log(`kept: ${promise}`);
  } catch (error) {
    recorder.failWithError(`broken promise: ${promise}: ${describeError(error).replaceAll(/\s+/g, ' ')}`);
  }
}

export function checkAtEachSite(
  split: Split,
  promise: string,
  test: (site: Site) => Promise<unknown>,
): Promise<unknown> {
  return Promise.all(
    split.running.map((site) => check(split, `${promise}, at ${site.peer.name}`, () => test(site))),
  );
}

export function assertRefused(call: Promise<unknown>, ...codes: ErrorCode[]): Promise<void> {
  return assert.rejects(call, (error) => {
    if (error instanceof RumeurError && codes.includes(error.code)) return true;
    throw error;
  });
}

export async function assertSoon(
  read: () => unknown,
  expected: unknown,
  withinMs = MAX_DELIVERY_MS,
): Promise<void> {
  const deadline = readClockWithoutLag() + withinMs;
  for (;;) {
    const isLastAttempt = readClockWithoutLag() > deadline;
    try {
      assert.deepEqual(await read(), expected);
      return;
    } catch (error) {
      if (isLastAttempt) throw error;
    }
    await sleep(POLL_MS);
  }
}
