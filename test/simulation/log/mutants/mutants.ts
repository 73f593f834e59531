import type { ReplayResult } from '../../../../src/storage/log/replay.ts';
import { getViolationKind, getErrorMessage } from '../../violation.ts';
import { LogSimulation, type LogBug } from '../simulation.ts';
import * as patches from './patches.ts';
import * as fileSystems from './file-systems.ts';

/** A bug that breaks one rule of docs/internals/storage.md. */
export interface LogMutant extends LogBug {
  readonly name: string;
  readonly patch?: patches.Patch;
  /** The expected violation, matched against `kind: message`. */
  readonly expected: RegExp;
}

function getLastSegment({ segments }: ReplayResult): number {
  const [number = 0] = segments.at(-1) ?? [];
  return number;
}

const WRONG_STATE = /state|salvage|memory|alarm|quarantine|removed/;

export const LOG_MUTANTS: readonly LogMutant[] = [
  {
    name: 'group: a flush also confirms writes made while it runs',
    fileSystem: fileSystems.LaggingFlush,
    expected: WRONG_STATE,
  },
  {
    name: 'seal: a checkpoint is written before the previous segment is flushed',
    fileSystem: fileSystems.UnsealedSegments,
    expected: WRONG_STATE,
  },
  {
    name: 'names: the directory is not flushed',
    fileSystem: fileSystems.NoDirectoryFlush,
    expected: WRONG_STATE,
  },
  { name: 'one: a change is split into two records', patch: patches.inTwoRecords, expected: WRONG_STATE },
  {
    name: 'short: the log continues after a short write',
    fileSystem: fileSystems.ShortWritesIgnored,
    expected: WRONG_STATE,
  },
  {
    name: 'retry: the log continues after a failed flush',
    fileSystem: fileSystems.RetriedFlush,
    expected: WRONG_STATE,
  },
  {
    name: 'synchronous write: unflushed bytes precede a synchronous write',
    fileSystem: fileSystems.UnflushedBeforeSynchronousWrite,
    expected: WRONG_STATE,
  },
  {
    name: 'failed synchronous write: a failed flush counts as a full disk',
    fileSystem: fileSystems.FailedFlushAsFullDisk,
    expected: WRONG_STATE,
  },
  {
    name: 'flush before announce: written data counts as flushed',
    patch: patches.flushedIsWritten,
    expected: WRONG_STATE,
  },
  {
    name: 'manifest: replay reads all segments in the directory',
    fileSystem: fileSystems.SegmentListing,
    patch: patches.allSegmentsRead(() => fileSystems.SegmentListing.logs()),
    expected: WRONG_STATE,
  },
  {
    name: 'full checkpoint: checkpoints omit members and addresses',
    patch: patches.omitCheckpointFields,
    expected: WRONG_STATE,
  },
  {
    name: 'checkpoint position: a checkpoint includes later changes',
    patch: patches.captureCheckpointLate,
    expected: WRONG_STATE,
  },
  {
    name: 'unique segment numbers: a number is reused',
    change: (found) => ({ ...found, next: getLastSegment(found) + 1 }),
    expected: /name/,
  },
  {
    name: 'torn tail: replay continues after a torn record',
    patch: patches.skipTornRecords,
    expected: WRONG_STATE,
  },
  {
    name: 'recorded lengths: replay skips holes in closed segments',
    patch: patches.skipClosedSegmentHoles,
    expected: WRONG_STATE,
  },
  {
    name: 'flush proof: any hole in the newest segment counts as its end',
    patch: patches.noProof,
    expected: WRONG_STATE,
  },
  {
    name: 'flush after replay: the writes of a killed process are not flushed',
    fileSystem: fileSystems.NoFlushAfterReplay,
    expected: WRONG_STATE,
  },
  { name: 'logged removal: removals are not logged', patch: patches.omitRemovals, expected: WRONG_STATE },
  {
    name: 'recheck before copy: compaction copies superseded writes',
    patch: patches.copyStaleWrites,
    expected: WRONG_STATE,
  },
  {
    name: 'safe segment removal: a segment is deleted before its copies are written',
    patch: patches.removeSegmentEarly,
    expected: WRONG_STATE,
  },
  {
    name: 'copies cover nothing: a copy covers its dots again',
    patch: patches.omitCopyFlag,
    expected: WRONG_STATE,
  },
  { name: 'new writer id: the writer id is kept after a crash', keepsWriterId: true, expected: /dot/ },
  {
    name: 'checkpoint before send: writes are sent before the checkpoint is flushed',
    sendsEarly: true,
    expected: /dot/,
  },
  {
    name: 'file identity: files are identified by inode and size only',
    fileSystem: fileSystems.NoChangeTimes,
    expected: /dot/,
  },
  {
    name: 'quarantine list: checkpoints omit the quarantined segments',
    patch: patches.omitQuarantineList,
    expected: /quarantine/,
  },
  {
    name: 'salvage limits: quarantined segments are read to the end of the file',
    change: (found) => ({
      ...found,
      quarantined: found.quarantined.map(([segment]) => [segment, Infinity] as const),
    }),
    expected: /salvage/,
  },
  {
    name: 'salvage removals: salvage ignores removals',
    patch: patches.ignoreRemovalsInSalvage,
    expected: /salvage/,
  },
  { name: 'logged wipe: a wipe is not recorded', patch: patches.omitWipes, expected: WRONG_STATE },
  {
    name: 'salvage wipes: salvage misses a wipe whose record is unreadable',
    patch: patches.ignoreCheckpointsInSalvage,
    expected: /salvage/,
  },
];

/** Runs seeds until one causes the expected violation. Returns it and the number of seeds that were run. */
export function runLogMutant(
  mutant: LogMutant,
  maxSeeds: number,
): { seeds: number; kind: string; message: string } {
  const undo = mutant.patch?.();
  try {
    for (let seed = 1; seed <= maxSeeds; seed++) {
      try {
        new LogSimulation(seed, mutant).run();
      } catch (error) {
        const kind = getViolationKind(error);
        const message = getErrorMessage(error);
        // A mutant can break several rules. Continue until a seed breaks the expected one.
        if (mutant.expected.test(`${kind}: ${message}`)) return { seeds: seed, kind, message };
      }
    }
  } finally {
    undo?.();
  }
  return { seeds: maxSeeds, kind: 'nothing', message: '' };
}
