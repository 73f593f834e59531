import type { Database } from '../../../src/index.ts';
import type { TestPeer } from '../../tools/test-peer.ts';
import type { Build } from '../build.ts';
import type { SampleCluster } from './sample-cluster.ts';

/** A client and its peer. */
export interface Caller {
  readonly build: Build;
  readonly db: Database;
  readonly peer: TestPeer;
  readonly cluster: SampleCluster;
}

/** One build writes the state of a feature, and another must find it whole. */
export interface Feature<Note = unknown> {
  readonly name: string;
  /** Returns what `read` needs to know, as JSON. */
  write(caller: Caller): Promise<Note>;
  /** It may change the state, so call it only once. */
  read(caller: Caller, note: Note): Promise<unknown>;
  readonly expected: unknown;
}

/** The note of each feature, by its name. */
export type Notes = Record<string, unknown>;

export async function writeFeatures(features: readonly Feature[], caller: Caller): Promise<Notes> {
  const notes: Notes = {};
  for (const feature of features) notes[feature.name] = (await feature.write(caller)) ?? null;
  return notes;
}

export const readErrorCode = (call: Promise<unknown>): Promise<unknown> =>
  call.then(
    () => 'no error',
    (error: unknown) => (error as { code?: unknown }).code,
  );
