/**
 * A cell has no type, so an export of more than strings gets one more column. Its name has the types of the other
 * columns, as in `rumeurTypes: id=key total=json`, and its cells have the exceptions of their rows. In such a file,
 * an empty cell is a missing field, unless its row says `text`. In any other file, every cell is a string.
 */
import { validateAndCompact } from '../../src/model/base/json-text.ts';
import type { Table } from './csv-dialect.ts';
import { shorten } from './text.ts';

const TYPES_COLUMN = 'rumeurTypes';
const TYPES_PREFIX = `${TYPES_COLUMN}:`;

/** `text` is the default. `key` is a part of the key that the value itself lacks. */
const CELL_TYPES = ['text', 'json', 'key'] as const;
export type CellType = (typeof CELL_TYPES)[number];

/** Decoded text has no lone surrogates. */
const NEEDS_JSON_ESCAPE = /[^ !#-[\]-\uFFFF]/;
const JSON_NUMBER = /^-?(?:0|[1-9]\d*)(?:\.\d+)?(?:e[+-]?\d+)?$/i;
const BOOLEAN = /^(?:true|false)$/i;

export const isTypesColumn = (name: string): boolean =>
  name === TYPES_COLUMN || name.startsWith(TYPES_PREFIX);

/** A space separates the items of a list. */
const encodeName = (name: string): string => name.replace(/[%\s]/g, encodeURIComponent);

export const formatType = (name: string, type: CellType): string => `${encodeName(name)}=${type}`;

/** @param items the results of `formatType` */
export const formatTypesColumn = (items: readonly string[]): string =>
  items.length === 0 ? TYPES_COLUMN : [TYPES_PREFIX, ...items].join(' ');

/** Turns the cells of each row of one table into the JSON text of an object. */
export class RowConverter {
  readonly #table: Table;
  /** For each column, the JSON text that precedes its value. */
  readonly #jsonNames: readonly string[];
  readonly #indexesByName: ReadonlyMap<string, number>;
  readonly #typesIndex: number;
  readonly #columnTypes: readonly (CellType | undefined)[];

  constructor(table: Table) {
    const { names } = table;
    this.#table = table;
    this.#jsonNames = names.map((name) => `${JSON.stringify(name)}:`);
    this.#indexesByName = new Map(names.map((name) => [encodeName(name), names.indexOf(name)]));
    this.#typesIndex = names.findIndex(isTypesColumn);
    this.#columnTypes = this.#parseTypes(names[this.#typesIndex]?.slice(TYPES_PREFIX.length));
  }

  /** @throws SyntaxError if a cell does not have its type */
  toJson(cells: readonly string[]): string {
    const { names, keyIndexes } = this.#table;
    const hasTypes = this.#typesIndex >= 0;
    const rowTypes = this.#parseTypes(hasTypes ? cells[this.#typesIndex] : undefined);
    let fields = '';
    for (let i = 0; i < names.length; i++) {
      const cell = cells[i] ?? '';
      const type = rowTypes[i] ?? this.#columnTypes[i];
      const isMissing = cell === '' && (hasTypes ? rowTypes[i] !== 'text' : names[i] === '');
      // Under another `--key`, a part of the former key is data.
      const isOnlyKey = type === 'key' && keyIndexes.includes(i);
      if (isMissing || isOnlyKey || i === this.#typesIndex) continue;
      if (fields !== '') fields += ',';
      fields += this.#jsonNames[i] ?? '';
      fields += type === 'json' ? readJson(cell, names[i] ?? '') : toJsonString(cell);
    }
    return `{${fields}}`;
  }

  /** Returns the types by column. It ignores the rest, such as the type of a column that the user has deleted. */
  #parseTypes(list: string | undefined): (CellType | undefined)[] {
    const types: (CellType | undefined)[] = [];
    if (!list) return types;
    for (const item of list.split(' ')) {
      const at = item.lastIndexOf('=');
      const index = this.#indexesByName.get(item.slice(0, at));
      const typeName = item.slice(at + 1);
      if (at >= 0 && index !== undefined) types[index] = CELL_TYPES.find((type) => type === typeName);
    }
    return types;
  }
}

/** Most cells need no escape, and `JSON.stringify` has a high cost for each call. */
const toJsonString = (cell: string): string =>
  NEEDS_JSON_ESCAPE.test(cell) ? JSON.stringify(cell) : `"${cell}"`;

function readJson(cell: string, name: string): string {
  if (JSON_NUMBER.test(cell)) return cell;
  // A spreadsheet saves these in capitals.
  if (BOOLEAN.test(cell)) return cell.toLowerCase();
  try {
    return validateAndCompact(cell);
  } catch (cause) {
    const found = `the column ${JSON.stringify(name)} has ${JSON.stringify(shorten(cell))}`;
    const advice = `for text, write ${formatType(name, 'text')} in the column ${TYPES_COLUMN}`;
    throw new SyntaxError(`${found}, which is no number or other JSON (${advice})`, { cause });
  }
}
