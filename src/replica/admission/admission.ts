import type { Cell } from '../../model/cell.js';
import { TRUST_BUCKET } from '../../model/security/names.js';
import type { Register } from '../../model/security/trust-store.js';
import type { Bucket } from '../core/bucket.js';
import type { Core } from '../core/core.js';
import type { Part } from '../core/part.js';
import type { Turn } from '../core/turn.js';

/** What could not be written, as the clock is off, is tried again after so long, milliseconds. */
const AGAIN_MS = 1_000;
/** Records in one write. */
const AT_ONCE = 500;

/**
 * Keeps the register and its bucket equal, so that records spread as all data does, and ends the links of who is no member any
 * more, in the turn in which that is heard. The register outlives the store: what it has and the bucket lacks is written again.
 */
export class Admission implements Part {
  readonly name = 'admission';
  readonly #core: Core;
  readonly #register: Register;
  readonly #bucket: Bucket;
  #hasBegun = false;
  /** So many of the register's records are in the bucket; by so many the links were judged. */
  #stored = 0;
  #heeded = 0;
  #writeAt = 0;

  constructor(core: Core, register: Register, bucket: Bucket) {
    this.#core = core;
    this.#register = register;
    this.#bucket = bucket;
  }

  begin(): void {
    if (this.#hasBegun) return;
    const { view, options, self } = this.#core;
    for (const cell of view.cells(TRUST_BUCKET, {})) this.#take(cell);
    // Without a disk it has another id at each start, and records stay for ever.
    if (options.durable) this.#register.declare({ kind: 'peer', subject: self.peer });
    this.#hasBegun = true;
  }

  end(turn: Turn): void {
    for (const { bucket, cell } of turn.changes) if (bucket === TRUST_BUCKET) this.#take(cell);
    if (this.#heeded === this.#register.records.length) return;
    this.#heeded = this.#register.records.length;
    turn.tell({ kind: 'standing' });
  }

  #take(cell: Cell): void {
    for (const { value } of cell) if (value !== null) this.#register.take(value);
  }

  wake(turn: Turn): void {
    if (turn.now < this.nextWakeAt()) return;
    const records = this.#register.records.slice(this.#stored, this.#stored + AT_ONCE);
    const isLacking = ({ id }: { id: string }): boolean => turn.get(this.#bucket, id).length === 0;
    const ops = records.filter(isLacking).map(({ id, json }) => ({ key: id, value: json }));
    if (ops.length > 0) turn.tell({ kind: 'unwritten', write: { bucket: TRUST_BUCKET, ops } });
    if (records.some(isLacking)) this.#writeAt = turn.now + AGAIN_MS;
    else this.#stored += records.length;
  }

  nextWakeAt(): number {
    return this.#stored < this.#register.records.length ? this.#writeAt : Infinity;
  }
}
