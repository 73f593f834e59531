import type { Index } from '../index/index.js';
import type { SmallState } from '../state/store-metadata.js';
import type { Alarm } from './corruption-handler.js';

/** What a log is opened with: what its replay has found. */
export interface Replayed {
  readonly index: Index;
  readonly state: SmallState;
  /** Raised when a frame cannot be read. */
  readonly alarm: Alarm;
  /** Those that count, oldest first, with their lengths. */
  readonly segments: readonly (readonly [number: number, length: number])[];
  /** Those of a former life that ended by damage, of which not all is back. */
  readonly aside: readonly (readonly [number: number, length: number])[];
  /** Above every number in the directory. */
  readonly next: number;
}
