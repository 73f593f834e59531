/*
 * An NDJSON export starts with a header line that lists its buckets, and ends with a trailer line that gives
 * the number of records. `import` uses the header to check the target buckets, and the trailer to detect a
 * truncated file. A file without a header is imported without these checks.
 */
import { RumeurError } from '../../src/model/base/errors.ts';
import { isJson, isRecord } from '../../src/model/base/is-json.ts';
import { decodeLeniently } from '../../src/plumbing/decode-text.ts';

const FORMAT_VERSION = 1;
const HEADER_START = '{"rumeurExport":';
const TRAILER_START = '{"rumeurExportEnd":';

/** Policy by bucket name. */
export type BucketPolicies = ReadonlyMap<string, string>;

export type ExportManifest =
  | { readonly kind: 'header'; readonly policies: BucketPolicies }
  | { readonly kind: 'trailer'; readonly records: number };

export const isManifest = (line: object): line is ExportManifest => 'kind' in line;

export function formatHeader(policies: BucketPolicies): string {
  const buckets = Object.fromEntries([...policies].map(([name, policy]) => [name, { policy }]));
  return `${JSON.stringify({ rumeurExport: FORMAT_VERSION, buckets })}\n`;
}

export const formatTrailer = (records: number): string =>
  `${JSON.stringify({ rumeurExportEnd: true, records })}\n`;

/** The number of bytes that `startsWithHeader` needs, even for UTF-16 with its byte order mark. */
export const HEADER_PEEK_BYTES = 2 * (HEADER_START.length + 1);

export const startsWithHeader = (head: Uint8Array): boolean => decodeLeniently(head).startsWith(HEADER_START);

export const createIncompleteError = (cause: string): RumeurError =>
  new RumeurError('VALUE_INVALID', `the export is incomplete: ${cause}`, {
    hint: 'export the data again. To import the incomplete file anyway, remove the lines that contain "rumeurExport"',
  });

/**
 * Returns `undefined` for a line that is neither a header nor a trailer.
 * @throws RumeurError `VALUE_INVALID` if the line is corrupt or has a different format version
 */
export function parseManifestLine(number: number, text: string): ExportManifest | undefined {
  const isHeader = text.startsWith(HEADER_START);
  if (!isHeader && !text.startsWith(TRAILER_START)) return undefined;
  const fields: unknown = isJson(text) ? JSON.parse(text) : {};
  const { rumeurExport, buckets, records } = fields as Record<string, unknown>;
  if (!isHeader && typeof records === 'number') return { kind: 'trailer', records };
  if (rumeurExport !== FORMAT_VERSION || !isRecord(buckets)) {
    throw createIncompleteError(
      `line ${number} is not a valid header or trailer for export format ${FORMAT_VERSION}`,
    );
  }
  const policies = new Map<string, string>();
  for (const [name, info] of Object.entries(buckets)) {
    policies.set(name, isRecord(info) ? String(info['policy']) : '');
  }
  return { kind: 'header', policies };
}
