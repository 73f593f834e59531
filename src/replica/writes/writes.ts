import type { Link } from '../../protocol/link.js';
import { bucketOn, type Core } from '../core/core.js';
import type { Handlers, Inputs, Listeners, Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';
import { OwnOrigin } from './rollback-detector.js';
import { RecordRetention } from './record-retention.js';
import { Restoration } from './salvage-replay.js';
import { Writer } from './writer.js';

/** What is written here, and the origin under which it is: no dot may ever name two writes (invariant 3). */
export class Writes implements Part {
  readonly name = 'writes';
  readonly #core: Core;
  readonly #writer: Writer;
  readonly #restoration: Restoration;
  readonly #records: RecordRetention;
  readonly handlers: Handlers;
  readonly inputs: Inputs;
  readonly on: Listeners;

  constructor(core: Core) {
    const writer = new Writer(core);
    const ownOrigin = new OwnOrigin(core);
    const restoration = new Restoration(core);
    const check = (turn: Turn, link: Link): void => ownOrigin.check(turn, link);
    this.#core = core;
    this.#writer = writer;
    this.#restoration = restoration;
    this.#records = new RecordRetention(core);
    // Whatever tells what others cover may show writes of our origin that we never made.
    this.handlers = {
      push: (turn, link, { frame }) => {
        if (frame.origin === core.origin) check(turn, link);
      },
      have: check,
      vectors: check,
      chunk: check,
      differ: check,
      answer: check,
      graft: (_turn, _link, message) => ownOrigin.spreads(message),
      deltaRequest: (turn, link, { bucket: name, vector }) => {
        const bucket = bucketOn(core, link, name);
        // From the answer on it covers what is ours.
        if (bucket) ownOrigin.told(turn, link, bucket, vector);
      },
    };
    this.inputs = {
      writes: (turn, { writes }) => writer.write(turn, writes),
      flushed: (turn, { mark }) => writer.flushed(turn, mark),
      restore: (turn, input) => restoration.take(turn, input),
      restored: () => void (core.isWhole = true),
    };
    this.on = {
      unwritten: (turn, { write }) => writer.write(turn, [write], false),
      wrote: (_turn, { bucket, entries, wasDelayed }) => {
        if (!wasDelayed) ownOrigin.wrote(bucket, entries);
      },
      recorded: (turn, { bucket, key, cell }) => this.#records.update(turn, bucket.name, key, cell),
      told: (turn, { link, bucket, covered }) => ownOrigin.told(turn, link, bucket, covered),
      same: (_turn, { bucket }) => ownOrigin.forgetAlone(bucket),
      reconciled: (turn, { link, report }) => {
        // The floor of the other side is ours too.
        if (report.mode === 'shed' && report.outcome === 'done') check(turn, link);
      },
    };
  }

  begin(turn: Turn): void {
    this.#records.load(turn);
    this.#writer.renew(turn);
  }

  wake(turn: Turn): void {
    this.#restoration.wake(turn);
    this.#records.deleteExpired(turn);
  }

  nextWakeAt(now: number): number {
    if (this.#core.burnt !== undefined) return now;
    return Math.min(this.#restoration.nextWakeAt(now), this.#core.idempotency.nextDeleteAt);
  }
}
