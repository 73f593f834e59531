/* Turns the stored entries of a record into the one entry that readers see. */
import type { BatchRange } from '../atomic-batch.ts';
import { digestToHex } from '../base/bytes.ts';
import type { WriterId } from '../base/ids.ts';
import type { Cell } from '../cell.ts';
import { type Entry, getReadMeta, type ReadMeta, sealEntry } from '../entry.ts';
import type { EntryMeta } from '../entry-metadata.ts';
import type { Stamp } from '../timestamp.ts';
import { hasValue } from '../ttl.ts';
import { dotToText } from '../vector/dot.ts';
import { readState, stripHeader, toMeta, toStoredRecord } from './record-codec.ts';
import { mergeStates, type RecordContent, type RecordState } from './record-state.ts';

/** A stored entry without the header of its value. Like the entry, it reads from the disk only on demand. */
export class RecordEntry implements Entry {
  readonly key: string;
  readonly check: number;
  readonly stored: Entry;

  constructor(stored: Entry) {
    this.key = stored.key;
    this.check = stored.check;
    this.stored = stored;
  }

  get writerId(): WriterId {
    return this.stored.writerId;
  }

  get seq(): number {
    return this.stored.seq;
  }

  get stamp(): Stamp {
    return this.stored.stamp;
  }

  get value(): string {
    return stripHeader(this.stored.value as string);
  }

  get meta(): EntryMeta | undefined {
    return this.stored.meta;
  }

  get readMeta(): ReadMeta {
    return getReadMeta(this.stored) ?? {};
  }

  get batch(): BatchRange | undefined {
    return this.stored.batch;
  }
}

export const readStates = (cell: Cell): RecordState[] => cell.flatMap((entry) => readState(entry) ?? []);

export const mergeCell = (cell: Cell): RecordState => mergeStates(readStates(cell));

export function resolveRecord(cell: Cell): Cell {
  const newest = cell.at(-1);
  if (!newest) return cell;
  if (cell.length > 1) return [combineEntries(cell, newest)];
  if (newest instanceof RecordEntry || !hasValue(newest)) return cell;
  return [new RecordEntry(newest)];
}

const NO_FIELDS: RecordContent['fields'] = new Map();

const omitFields = (state: RecordState): RecordState =>
  state.content ? { ...state, content: { ...state.content, fields: NO_FIELDS } } : state;

/** It merges the fields only on demand, because most listeners of a change need only the TTL and the tags. */
function combineEntries(cell: Cell, { key, writerId, seq, stamp }: Entry): Entry {
  const states = readStates(cell);
  const { content } = mergeStates(states.map(omitFields));
  if (!content) return sealEntry({ key, writerId, seq, stamp, value: null });
  // An older write can arrive and change the object. The version must change with it, or `ifVersion` would pass.
  const combinedId = digestToHex(cell.map(dotToText).join()).slice(0, writerId.length) as WriterId;
  const entry = sealEntry({ key, writerId: combinedId, seq, stamp, value: '{}', meta: toMeta(content) });
  let json: string | undefined;
  const readValue = (): string => {
    json ??= mergeObjects(states);
    return json;
  };
  return Object.defineProperty(entry, 'value', { get: readValue });
}

function mergeObjects(states: readonly RecordState[]): string {
  const state = mergeStates(states);
  return toStoredRecord(state, state.content as RecordContent).json;
}
