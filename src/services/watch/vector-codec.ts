/*
 * Encodes a version vector for a feed cursor, using only characters that need no escaping in a URL or a
 * header.
 *
 * The text is a list of rows, `writer.lo.hi.lo.hi!`, with numbers in base 36. It may begin with `*name!`, the
 * name of a writer table. In that case the text is a diff against the table. Each row replaces the table's
 * row for that writer, and a row without numbers removes the writer. A writer that is in the table is written
 * as its index in the table's sorted list of writers.
 */
import { lowerBound } from '../../model/base/collections.ts';
import { isId, type WriterId } from '../../model/base/ids.ts';
import { type Intervals, isIntervals, NO_INTERVALS } from '../../model/base/intervals.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';

/** The largest base that `toString` supports. */
export const RADIX = 36;
/** Matches the leading `*name!`. The name of a table has 30 characters. */
const TABLE_REFERENCE = /^\*([\w-]{30})!/;

/** An immutable version vector that cursors refer to by its hash. See `writer-tables.ts`. */
export class WriterTable {
  readonly name: string;
  readonly vector: VersionVector;
  /**
   * The total number of rows in the chain of patches that builds this table. The chain starts at the last
   * table that was stored in full.
   */
  readonly patchRows: number;
  /** Set if the table could not be stored. New cursors must not refer to it. */
  isLost = false;
  #writers: WriterId[] | undefined;

  constructor(name: string, vector: VersionVector, patchRows: number) {
    this.name = name;
    this.vector = vector;
    this.patchRows = patchRows;
  }

  /** The writers of the table, sorted. */
  get writers(): readonly WriterId[] {
    this.#writers ??= Array.from(this.vector.entries(), ([writerId]) => writerId).sort();
    return this.#writers;
  }
}

function encodeRow(writer: string, set: Intervals): string {
  let row = writer;
  for (const bound of set) row += `.${bound.toString(RADIX)}`;
  return `${row}!`;
}

export function encodeVector(vector: VersionVector, table?: WriterTable): string {
  if (table && !table.isLost) return encodeDiff(vector, table);
  let text = '';
  for (const [writerId, set] of vector.entries()) text += encodeRow(writerId, set);
  return text;
}

function encodeDiff(vector: VersionVector, table: WriterTable): string {
  const { rows, removed } = vector.diff(table.vector);
  let text = `*${table.name}!`;
  for (const [writerId, set] of rows.entries()) text += encodeRow(shortenWriter(writerId, table), set);
  for (const writerId of removed) text += encodeRow(shortenWriter(writerId, table), NO_INTERVALS);
  return text;
}

function shortenWriter(writerId: WriterId, table: WriterTable): string {
  const isInTable = table.vector.get(writerId).length > 0;
  if (!isInTable) return writerId;
  const { writers } = table;
  const index = lowerBound(writers.length, (i) => (writers[i] as WriterId) >= writerId);
  return index.toString(RADIX);
}

/** Returns the name of the writer table that an encoded version vector refers to, if any. */
export const readTableName = (text: string): string | undefined => TABLE_REFERENCE.exec(text)?.[1];

/**
 * @param table the writer table that the text refers to. `readTableName` returns its name.
 * @returns `undefined` if the text is malformed
 */
export function decodeVector(text: string, table?: WriterTable): VersionVector | undefined {
  const vector = table?.vector.clone() ?? new VersionVector();
  // Each row ends with `!`, and so does the name of the table.
  const rows = text.split('!').slice(0, -1);
  if (table) rows.shift();
  for (const row of rows) {
    const [writer = '', ...bounds] = row.split('.');
    // The writer is either a full id, or an index into the table.
    const writerId = isId(writer) ? (writer as WriterId) : table?.writers[parseInt(writer, RADIX)];
    const set = bounds.map((bound) => parseInt(bound, RADIX));
    if (writerId === undefined || !isIntervals(set)) return undefined;
    vector.removeAll(writerId, vector.get(writerId));
    vector.addAll(writerId, set);
  }
  return vector;
}
