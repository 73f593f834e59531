import { RumeurError } from '../../src/model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import type { Connection } from '../../src/client/connection.ts';
import { formatHeader, formatTrailer, type BucketPolicies } from './manifest.ts';
import { formatRecord, removeLineBreaks } from './record-format.ts';
import type { EntriesRow, OptionsOf } from '../../src/contract/operations/operation-map.ts';
import { listPages } from '../list-pages.ts';

/** Selects the buckets and keys of an export. */
export interface ExportSelection {
  readonly policies: BucketPolicies;
  readonly prefix: string;
  /** Returns the `consistency` option to use when reading a bucket. */
  readonly readOptions: (bucket: string) => { readonly consistency?: OptionsOf<'get'>['consistency'] };
}

/** A chunk of export output, and the number of keys that the chunk adds to the export. */
export interface ExportPage {
  readonly keys: number;
  readonly text: string;
}

/** One row returned by the `entries` operation. `value` is JSON text, and is absent for a binary value. */
type EntryRow = EntriesRow<'raw'>;

/** An export omits ephemeral keys, because an import would make them permanent. */
const isExported = ({ ephemeral }: Pick<EntryRow, 'ephemeral'>): boolean => ephemeral !== true;

interface Source {
  readonly client: Connection;
  /** The options passed to every read. */
  readonly options: { readonly bucket: string; readonly consistency?: OptionsOf<'get'>['consistency'] };
  /** The `bucket` field to write in each record, or `undefined` for the default bucket. */
  readonly bucket: string | undefined;
}

/** Yields a header, the records of all selected buckets, and a trailer. */
export async function* readNdjsonPages(
  client: Connection,
  selection: ExportSelection,
): AsyncGenerator<ExportPage> {
  const { policies, prefix, readOptions } = selection;
  let records = 0;
  yield { keys: 0, text: formatHeader(policies) };
  for (const [name, policy] of policies) {
    const options = { bucket: name, ...readOptions(name) };
    const source = { client, options, bucket: name === DEFAULT_BUCKET ? undefined : name };
    const pages = policy === 'set' ? readSets(source, prefix) : readValues(source, prefix);
    for await (const { keys, lines } of pages) {
      records += lines.length;
      yield { keys, text: lines.join('') };
    }
  }
  yield { keys: 0, text: formatTrailer(records) };
}

type Records = AsyncGenerator<{ readonly keys: number; readonly lines: readonly string[] }>;

async function* readValues(source: Source, prefix: string): Records {
  const options = { ...source.options, raw: true, prefix } as const;
  for await (const page of listPages(source.client, 'entries', [], options)) {
    const rows = page.filter(isExported);
    const linesByKey = await Promise.all(rows.map((row) => formatRow(source, row)));
    const keys = linesByKey.filter((lines) => lines.length > 0).length;
    yield { keys, lines: linesByKey.flat() };
  }
}

/**
 * Exports a set bucket. A set may be too large for one reply, so its members are read in pages, and each page
 * becomes one line.
 */
async function* readSets({ client, options, bucket }: Source, prefix: string): Records {
  for await (const keys of listPages(client, 'keys', [], { ...options, prefix })) {
    for (const key of keys) {
      let isFirstLine = true;
      for await (const members of listPages(client, 'smembers', [key], options)) {
        if (members.length === 0) continue;
        const record = { bucket, key, value: JSON.stringify(members) };
        if (isFirstLine) yield { keys: 1, lines: [formatRecord(record)] };
        else yield { keys: 0, lines: [formatRecord({ ...record, continued: true })] };
        isFirstLine = false;
      }
    }
  }
}

/**
 * Formats the export lines of one key. The `entries` operation omits binary values and siblings, so this
 * function fetches them separately. Returns no lines if the key was deleted after it was listed.
 */
async function formatRow({ client, options, bucket }: Source, row: EntryRow): Promise<string[]> {
  const { key } = row;
  if (row.siblings !== undefined) {
    const { value: values } = await client.call('get', key, { ...options, raw: true, siblings: true });
    return values.map((value, index) => {
      // `beside` makes the import add a sibling instead of replacing the key's earlier values.
      const beside = index > 0 ? true : undefined;
      return formatRecord({ bucket, key, beside, value });
    });
  }
  if (row.value !== undefined) {
    return [formatRecord({ bucket, key, expiresAt: row.expiresAt, tags: row.tags, value: row.value })];
  }
  const { value: entry } = await client.call('entry', key, { ...options, raw: true });
  if (entry === null || !isExported(entry)) return [];
  const { expiresAt, tags, value } = entry;
  return [formatRecord({ bucket, key, expiresAt, tags, value })];
}

const DROPPED_METADATA = [
  ['expiresAt', 'the expiry times'],
  ['tags', 'the tags'],
  ['siblings', 'the concurrent values'],
] as const;

/** A value without its metadata. */
export interface PlainValue {
  readonly bucket: string;
  readonly key: string;
  readonly json: string;
}

/** The syntax of a file that has values without their metadata. */
export interface ValueFormatter {
  readonly start: string;
  readonly separator: string;
  readonly end: string;
  /** The end of a file without values. */
  readonly emptyEnd: string;
  format(value: PlainValue): string;
}

/** One JSON object that maps keys to values. */
export const OBJECT_FORMATTER: ValueFormatter = {
  start: '{',
  separator: ',',
  end: '\n}\n',
  emptyEnd: '}\n',
  format: ({ key, json }) => `\n${JSON.stringify(key)}:${removeLineBreaks(json)}`,
};

/** Yields the text of a file without metadata. @throws the errors of the formatter */
export async function* formatValuePages(
  pages: AsyncIterable<readonly PlainValue[]>,
  formatter: ValueFormatter,
): AsyncGenerator<ExportPage> {
  let isEmpty = true;
  yield { keys: 0, text: formatter.start };
  for await (const values of pages) {
    const texts = values.map((value) => formatter.format(value));
    const separator = isEmpty ? '' : formatter.separator;
    yield { keys: values.length, text: separator + texts.join(formatter.separator) };
    isEmpty = false;
  }
  yield { keys: 0, text: isEmpty ? formatter.emptyEnd : formatter.end };
}

/**
 * Yields the selected values, in pages that are not empty.
 * @param warn called once for each kind of metadata that it drops
 * @throws RumeurError `VALUE_INVALID` for a binary value
 */
export async function* readValuePages(
  client: Connection,
  selection: ExportSelection,
  warn: (text: string) => void,
): AsyncGenerator<PlainValue[]> {
  const unreported = new Map(DROPPED_METADATA);
  for await (const { bucket, rows } of listBucketPages(client, selection)) {
    if (rows.length === 0) continue;
    for (const [field, description] of unreported) {
      const row = rows.find((candidate) => candidate[field] !== undefined);
      if (!row) continue;
      warn(`this format drops ${description} of keys such as ${JSON.stringify(row.key)}`);
      unreported.delete(field);
    }
    yield rows.map((row) => ({ bucket, key: row.key, json: requireJson(row) }));
  }
}

async function* listBucketPages(
  client: Connection,
  { policies, prefix, readOptions }: ExportSelection,
): AsyncGenerator<{ readonly bucket: string; readonly rows: readonly EntryRow[] }> {
  for (const bucket of policies.keys()) {
    const options = { bucket, ...readOptions(bucket), raw: true, prefix } as const;
    for await (const page of listPages(client, 'entries', [], options)) {
      yield { bucket, rows: page.filter(isExported) };
    }
  }
}

function requireJson({ key, value }: EntryRow): string {
  if (value !== undefined) return value;
  const message = `${JSON.stringify(key)} holds bytes, which this format cannot store`;
  throw new RumeurError('VALUE_INVALID', message, { hint: 'use --format ndjson without --key' });
}
