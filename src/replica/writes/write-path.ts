import type { Link } from '../../protocol/link-state.ts';
import { getSharedBucket, type ReplicaCore } from '../core/replica-core.ts';
import type { MessageHandlers, InputHandlers, EventListeners, Component } from '../core/component.ts';
import { resumeSeq } from '../core/own-writer-id.ts';
import type { Turn } from '../core/turn.ts';
import { RollbackDetector } from './rollback-detector.ts';
import { LocalWriter } from './local-writer.ts';
import { WritePublisher } from './write-publisher.ts';

/**
 * The component that executes local writes and manages the writer id. It ensures that two different writes
 * never have the same dot (write id).
 */
export class WritePath implements Component {
  readonly name = 'writes';
  readonly #core: ReplicaCore;
  readonly #writer: LocalWriter;
  readonly #rollbackDetector: RollbackDetector;
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;

  constructor(core: ReplicaCore) {
    const publisher = new WritePublisher(core);
    const writer = new LocalWriter(core, publisher);
    const rollbackDetector = new RollbackDetector(core);
    const check = (_turn: Turn, link: Link): void => rollbackDetector.check(link);
    this.#core = core;
    this.#writer = writer;
    this.#rollbackDetector = rollbackDetector;
    // Check for a rolled-back store after every message that reveals a remote version vector. The vector may
    // contain writes that carry the local peer's writer id but that the local peer never made.
    this.handlers = {
      push: (turn, link, { frame }) => {
        if (frame.writerId === core.writerId) check(turn, link);
      },
      have: check,
      vectors: check,
      chunk: check,
      differ: check,
      answer: check,
      graft: (_turn, link, message) => rollbackDetector.onGraft(link, message),
      deltaRequest: (_turn, link, { bucket: name, vector }) => {
        const bucket = getSharedBucket(core, link, name);
        // Check the requester's version vector for signs that the local store was rolled back. The check must
        // run before the delta is sent. Afterwards, that vector will legitimately include the writes that the
        // local peer made offline.
        if (bucket) rollbackDetector.onRemoteVector(bucket, vector);
      },
    };
    this.inputs = {
      writes: (turn, { writes }) => writer.write(turn, writes),
      flushed: (turn, { mark }) => {
        core.flushedUpTo = mark;
        publisher.onFlushed(turn, mark);
      },
      liveHosts: (_turn, { hosts }) => {
        writer.liveHosts = hosts;
      },
    };
    this.on = {
      bucketOpened: (_turn, { bucket }) => resumeSeq(core, bucket),
      bucketClosed: (_turn, { bucket }) => {
        publisher.onBucketClosed(bucket);
        rollbackDetector.releaseWrites(bucket);
      },
      internalWrite: (turn, { write }) => writer.write(turn, [write], 'internal'),
      wrote: (_turn, { bucket, entries, wasDelayed }) => {
        const first = entries[0];
        const last = entries.at(-1);
        if (!wasDelayed && first && last) rollbackDetector.onLocalWrite(bucket, first.seq, last.seq);
      },
      wroteFrame: (_turn, { bucket, frame }) =>
        rollbackDetector.onLocalWrite(bucket, frame.first, frame.last),
      remoteVector: (_turn, { bucket, covered }) => rollbackDetector.onRemoteVector(bucket, covered),
      same: (_turn, { bucket }) => rollbackDetector.releaseWrites(bucket),
      repairEnded: (turn, { link, report }) => {
        // The local peer has just adopted the remote peer's GC watermark. Check that watermark for signs that
        // the local store was rolled back.
        if (report.mode === 'purge' && report.outcome === 'done') check(turn, link);
      },
    };
  }

  begin(turn: Turn): void {
    if (this.isBusy) this.#writer.replaceRetiredWriter(turn, this.#rollbackDetector.takeEvidence());
  }

  /** Whether the writer id must be replaced before the next input. */
  get isBusy(): boolean {
    return this.#core.writerRetiredReason !== undefined;
  }

  nextWakeAt(now: number): number {
    return this.isBusy ? now : Infinity;
  }
}
