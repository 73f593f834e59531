import { expect } from '@jest/globals';
import type { Database } from '../../../src/index.ts';
import { findFreePorts } from '../../tools/ports.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import { CURRENT_BUILD } from '../build.ts';
import { LONE_PEER_CONFIG } from '../freeze-release.ts';
import type { Caller, Feature, Notes } from './feature.ts';
import type { SampleCluster } from './sample-cluster.ts';

/** The log events that report damaged, missing or conflicting data. */
const ALARMS =
  /"event":"(store-(damaged|missing|salvaged)|divergence|duplicate-write-id|group-id-mismatch|replica-crashed)"/;

/** Checks the features that `notes` has. A release that lacks a feature has written no note for it. */
export async function expectFeatures(
  features: readonly Feature[],
  caller: Caller,
  notes: Notes,
): Promise<void> {
  const found: Notes = {};
  const expected: Notes = {};
  for (const feature of features.filter(({ name }) => name in notes)) {
    found[feature.name] = await feature.read(caller, notes[feature.name]).catch(String);
    expected[feature.name] = feature.expected;
  }
  expect(Object.keys(found)).not.toEqual([]);
  expect(found).toEqual(expected);
}

export function expectNoAlarm(peers: readonly TestPeer[]): void {
  for (const { log } of peers) expect(log).not.toMatch(ALARMS);
}

/** Configures a peer without neighbours, which holds every bucket of the samples. */
export async function configureLonePeer(cluster: SampleCluster, name: string): Promise<TestPeer> {
  const [port = 0] = await findFreePorts(1);
  return cluster.configureMember(name, { port, ...LONE_PEER_CONFIG });
}

/** Starts a peer with the current build, and connects the current client to it. */
export async function startCurrent(
  cluster: SampleCluster,
  peer: TestPeer,
  options: readonly string[] = [],
): Promise<Caller> {
  await cluster.startWith(CURRENT_BUILD, peer, options);
  const [db] = (await cluster.connectEach(CURRENT_BUILD, [peer])) as [Database];
  return { build: CURRENT_BUILD, db, peer, cluster };
}
