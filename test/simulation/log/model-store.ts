import { Buffer } from 'node:buffer';
import { compareUtf8 } from '../../../src/model/base/compare-utf8.ts';
import type { BucketName, PeerId } from '../../../src/model/base/ids.ts';
import type { Cell } from '../../../src/model/cell.ts';
import type { Entry } from '../../../src/model/entry.ts';
import { type Stamp, STAMP_ZERO } from '../../../src/model/timestamp.ts';
import { VersionVector } from '../../../src/model/vector/version-vector.ts';
import type { AddressRecord } from '../../../src/protocol/address-book.ts';
import type { MemberRecord } from '../../../src/protocol/member-records.ts';
import type { StoredCopy } from '../../../src/replica/state/store-interface.ts';
import type { LogIndex } from '../../../src/storage/index/log-index.ts';
import type { StoreMetadata } from '../../../src/storage/metadata/store-metadata.ts';
import { Violation } from '../violation.ts';

export interface ModelBucket {
  readonly cells: Map<string, Cell>;
  readonly vector: VersionVector;
  readonly gcWatermark: VersionVector;
  droppedUpTo: Stamp;
  copy?: StoredCopy | undefined;
}

/** An in-memory model of a store. Copies are cheap, so the history keeps one per state. */
export class ModelStore {
  readonly buckets = new Map<BucketName, ModelBucket>();
  readonly members = new Map<PeerId, MemberRecord>();
  /**
   * All writes applied in the processing step that produced this state. This includes writes that were
   * superseded within the same step.
   */
  readonly applied: { readonly bucket: BucketName; readonly entry: Entry }[] = [];
  clock: Stamp = STAMP_ZERO;
  addresses: readonly AddressRecord[] = [];
  #text: string | undefined;

  bucket(name: BucketName): ModelBucket {
    let bucket = this.buckets.get(name);
    if (bucket === undefined) {
      const vector = new VersionVector();
      const gcWatermark = new VersionVector();
      bucket = { cells: new Map(), vector, gcWatermark, droppedUpTo: STAMP_ZERO };
      this.buckets.set(name, bucket);
    }
    return bucket;
  }

  get(name: BucketName, key: string): Cell {
    return this.buckets.get(name)?.cells.get(key) ?? [];
  }

  set(name: BucketName, key: string, cell: Cell): void {
    const { cells } = this.bucket(name);
    if (cell.length > 0) cells.set(key, cell);
    else cells.delete(key);
  }

  /** Copies the metadata that a store keeps when it restarts empty. */
  inheritMetadata({ memberRecords, clock, addresses, buckets }: StoreMetadata): void {
    for (const [name, { copy }] of buckets) {
      if (copy?.state === 'complete') throw new Violation('state', `the empty copy of ${name} is complete`);
      this.bucket(name).copy = copy;
    }
    for (const record of memberRecords) this.members.set(record.peer, record);
    this.clock = clock;
    this.addresses = addresses;
  }

  clone(): ModelStore {
    const copy = new ModelStore();
    for (const [name, { cells, vector, gcWatermark, ...rest }] of this.buckets) {
      copy.buckets.set(name, {
        ...rest,
        cells: new Map(cells),
        vector: vector.clone(),
        gcWatermark: gcWatermark.clone(),
      });
    }
    for (const [peer, record] of this.members) copy.members.set(peer, record);
    copy.clock = this.clock;
    copy.addresses = this.addresses;
    return copy;
  }

  /** Serializes the whole state. The result is cached, so the state must not change afterwards. */
  get text(): string {
    this.#text ??= formatState(this, (name) => {
      const cells = this.buckets.get(name)?.cells ?? new Map<string, Cell>();
      const keys = [...cells.keys()].sort(compareUtf8);
      return keys.map((key) => cells.get(key) as Cell);
    });
    return this.#text;
  }
}

/** Serializes a real store in the same format as `ModelStore.text`. */
export function formatStore(index: LogIndex, state: StoreMetadata): string {
  const { buckets, clock, addresses } = state;
  const members = new Map(state.memberRecords.map((record) => [record.peer, record]));
  return formatState({ buckets, clock, addresses, members }, (name) => index.cells(name, {}));
}

interface Described {
  readonly buckets: ReadonlyMap<BucketName, Omit<ModelBucket, 'cells'>>;
  readonly members: ReadonlyMap<PeerId, MemberRecord>;
  readonly clock: Stamp;
  readonly addresses: readonly AddressRecord[];
}

function formatState(
  { buckets, members, clock, addresses }: Described,
  listCells: (name: BucketName) => Iterable<Cell>,
): string {
  const lines = [`clock ${clock}`, `addresses ${JSON.stringify(addresses)}`];
  for (const peer of [...members.keys()].sort()) {
    lines.push(`member ${peer} ${String((members.get(peer) as MemberRecord).number)}`);
  }
  for (const name of [...buckets.keys()].sort()) {
    const { vector, gcWatermark, droppedUpTo, copy } = buckets.get(name) as ModelBucket;
    if (copy) lines.push(`${name} is ${copy.state} in epoch ${copy.epoch}`);
    const about = `${vector.toText()} gcWatermark ${gcWatermark.toText()} dropped ${droppedUpTo}`;
    const isUntouched = about === ' gcWatermark  dropped 0';
    if (!isUntouched) lines.push(`${name} covers ${about}`);
    for (const cell of listCells(name)) lines.push(`${name} ${formatCell(cell)}`);
  }
  return lines.join('\n');
}

export const formatCell = (cell: Cell): string => cell.map(formatEntry).join(' and ');

const texts = new WeakMap<Entry, string>();

/**
 * Formats an entry, and caches the text for that entry object. The cache speeds up only the model store,
 * because a real store creates new entry objects on each read.
 */
function formatEntry(entry: Entry): string {
  let text = texts.get(entry);
  if (text !== undefined) return text;
  const { key, writerId, seq, stamp, value, context } = entry;
  const read = value === null ? 'deleted' : Buffer.from(value).toString('latin1');
  text = `${JSON.stringify(key)} ${writerId}.${seq} at ${stamp}: ${read} after ${context?.toText() ?? 'nothing'}`;
  texts.set(entry, text);
  return text;
}
