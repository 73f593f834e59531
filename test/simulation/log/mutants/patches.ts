import { wipesBucket } from '../../../../src/replica/state/store-interface.ts';
import { Compactor } from '../../../../src/storage/log/compactor.ts';
import { type LogRecord, RecordReader, type Verification } from '../../../../src/storage/log/record-codec.ts';
import { Replay } from '../../../../src/storage/log/replay.ts';
import { Salvage } from '../../../../src/storage/log/salvage.ts';
import { type DraftCheckpoint, LogWriter } from '../../../../src/storage/log/log-writer.ts';
import type { ChangeMetadata } from '../../../../src/storage/metadata/metadata-records.ts';
import { StoreMetadata } from '../../../../src/storage/metadata/store-metadata.ts';

/** Patches the production code and returns a function that undoes the patch. */
export type Patch = () => () => void;

type Steps = Generator<undefined, unknown, undefined>;
type GeneratorMethod = (this: unknown, ...args: unknown[]) => Steps;

/** Replaces a method of a class. */
function patch<T extends object, K extends keyof T & string>(
  prototype: T,
  name: K,
  make: (original: T[K]) => T[K],
): () => void {
  if (!(name in prototype)) throw new Error(`mutant cannot replace '${name}': the member does not exist`);
  const original = prototype[name];
  prototype[name] = make(original);
  return () => {
    prototype[name] = original;
  };
}

/**
 * Applies a patch only while a generator function of the production code is running, so that the simulation's
 * own reads are unaffected.
 */
function within<T extends object>(prototype: T, name: keyof T & string, change: Patch): Patch {
  const wrap = (original: T[typeof name]): T[typeof name] => {
    const wrapped: GeneratorMethod = function (...args) {
      const steps = (original as GeneratorMethod).apply(this, args);
      return patchEachStep(steps, change);
    };
    return wrapped as T[typeof name];
  };
  return () => patch(prototype, name, wrap);
}

function* patchEachStep(steps: Steps, change: Patch): Steps {
  for (;;) {
    const undo = change();
    try {
      const step = steps.next();
      if (step.done) return step.value;
    } finally {
      undo();
    }
    yield;
  }
}

function without(metadata: ChangeMetadata, name: keyof ChangeMetadata): ChangeMetadata {
  return Object.fromEntries(Object.entries(metadata).filter(([other]) => other !== name));
}

type Read = RecordReader['read'];

type PatchedRead = (
  reader: RecordReader,
  read: Read,
  at: number,
  verification: Verification,
) => LogRecord | undefined;

const patchReads =
  (change: PatchedRead): Patch =>
  () =>
    patch(RecordReader.prototype, 'read', (original) => {
      return function (this: RecordReader, at: number, verification: Verification) {
        return change(this, original.bind(this), at, verification);
      };
    });

/** Skips an invalid record and returns the next valid one. */
const skipHoles = (verification: Verification): Patch =>
  patchReads((reader, read, at, how) => {
    const record = read(at, how);
    if (record || how !== verification || at === 0) return record;
    for (let next = reader.next(at); next !== undefined; next = reader.next(next)) {
      const found = read(next, how);
      if (found) return { ...found, length: found.length + next - at, at };
    }
    return undefined;
  });

export const skipTornRecords = within(Replay.prototype, 'run', skipHoles('values'));
export const skipClosedSegmentHoles = within(Replay.prototype, 'run', skipHoles('headers'));
export const noProof = within(Replay.prototype, 'run', () =>
  patch(RecordReader.prototype, 'next', () => () => undefined),
);

const patchCheckpoints = (change: (checkpoint: LogRecord & { kind: 'checkpoint' }) => LogRecord): Patch =>
  within(
    Replay.prototype,
    'run',
    patchReads((_, read, at, how) => {
      const record = read(at, how);
      return record?.kind === 'checkpoint' ? change(record) : record;
    }),
  );

export const omitQuarantineList = patchCheckpoints((record) => ({
  ...record,
  metadata: { ...record.metadata, quarantined: [] },
}));

/** @param others returns the segments in the directory, with their sizes */
export const allSegmentsRead = (others: () => readonly (readonly [number, number])[]): Patch =>
  patchCheckpoints((record) => {
    const { segments } = record.metadata;
    const listed = segments.map(([number]) => number);
    const last = listed.at(-1) ?? 0;
    const more = others().filter(([number]) => number < last && !listed.includes(number));
    return { ...record, metadata: { ...record.metadata, segments: [...more, ...segments] } };
  });

export const ignoreRemovalsInSalvage = within(
  Salvage.prototype,
  'read',
  patchReads((_, read, at, how) => {
    const record = read(at, how);
    if (record?.kind !== 'change') return record;
    return { ...record, metadata: without(record.metadata, 'removed') };
  }),
);

export const flushedIsWritten: Patch = () =>
  patch(LogWriter.prototype, 'when', (when) => {
    return function (this: LogWriter, _state, done) {
      when.call(this, 'written', done);
    };
  });

type Change = LogWriter['change'];

const patchChanges =
  (change: (write: Change, ...args: Parameters<Change>) => number): Patch =>
  () =>
    patch(LogWriter.prototype, 'change', (original) => {
      return function (this: LogWriter, frames, metadata) {
        return change(original.bind(this), frames, metadata);
      };
    });

export const omitRemovals = patchChanges((write, frames, metadata) =>
  write(frames, without(metadata, 'removed')),
);

export const omitWipes = patchChanges((write, frames, metadata) => {
  const copyStates = metadata.copyStates?.filter((row) => !wipesBucket(row)) ?? [];
  return write(frames, { ...metadata, copyStates });
});

/** Makes salvage skip the wipes that checkpoints show, as it does for the checkpoints of a quarantine. */
export const ignoreCheckpointsInSalvage = within(
  Salvage.prototype,
  'read',
  patchReads((_, read, at, how) => {
    const record = read(at, how);
    if (record?.kind !== 'checkpoint') return record;
    return { ...record, metadata: { ...record.metadata, quarantined: [] } };
  }),
);

export const omitCopyFlag = patchChanges((write, frames, metadata) =>
  write(frames, without(metadata, 'copies')),
);

export const inTwoRecords = patchChanges((write, frames, { siblingFrames, ...metadata }) => {
  const bytes = write(frames, siblingFrames === undefined ? {} : { siblingFrames });
  if (Object.keys(metadata).length === 0) return bytes;
  return bytes + write([], metadata);
});

export const removeSegmentEarly: Patch = () =>
  patch(LogWriter.prototype, 'retire', () => {
    return function (this: LogWriter, segment) {
      this.segments.delete(segment);
    };
  });

export const omitCheckpointFields: Patch = () =>
  patch(StoreMetadata.prototype, 'toCheckpoint', (toCheckpoint) => {
    return function (this: StoreMetadata) {
      return { ...toCheckpoint.call(this), members: [], addresses: [] };
    };
  });

/**
 * Makes a checkpoint record the state at the moment when the checkpoint is written to disk. A correct
 * checkpoint records the state that corresponds to its position in the log.
 */
export const captureCheckpointLate: Patch = () => {
  const states = new WeakMap<object, StoreMetadata>();
  const undo = patch(StoreMetadata.prototype, 'toCheckpoint', (toCheckpoint) => {
    return function (this: StoreMetadata) {
      const metadata = toCheckpoint.call(this);
      states.set(metadata.buckets, this);
      return metadata;
    };
  });
  const undoToo = patch(LogWriter.prototype, 'begin', (begin) => {
    return function (this: LogWriter, segment: number, checkpoint: DraftCheckpoint) {
      const state = states.get(checkpoint.buckets);
      const late = { ...checkpoint };
      Object.defineProperty(late, 'buckets', { enumerable: true, get: () => state?.toCheckpoint().buckets });
      begin.call(this, segment, late);
    };
  });
  return () => {
    undo();
    undoToo();
  };
};

/**
 * Makes each compaction step copy the writes that were current at the previous step. Those writes may have
 * been superseded in the meantime.
 */
export const copyStaleWrites: Patch = () => {
  const ready = new WeakMap<Compactor, ReturnType<Compactor['next']>>();
  return patch(Compactor.prototype, 'next', (next) => {
    return function (this: Compactor, segment) {
      const former = ready.get(this);
      const found = next.call(this, segment);
      ready.set(this, found);
      if (former) return former;
      // The first step copies nothing, but must not report that the segment is finished.
      return found ? [] : undefined;
    };
  });
};
