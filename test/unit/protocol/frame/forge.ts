import { Buffer } from 'node:buffer';
import { crc32 } from 'node:zlib';

/** The parts from which `forge` builds a frame. Tests may deliberately make them inconsistent. */
export interface FrameParts {
  readonly bucket: string;
  readonly writerId: string;
  readonly first: number;
  readonly stamp: bigint;
  /** The header flags. Defaults to `LISTED` if `listed` is not empty. */
  readonly flags: number;
  /** The value of each write, or `null` for a tombstone. */
  readonly values: readonly (string | Uint8Array | null)[];
  /** The end offset of each value. Default: the real offsets. */
  readonly ends: readonly number[];
  /** The checksum of each write. Defaults to the checksum of its value, ignoring any context. */
  readonly checks: readonly number[];
  readonly listed: readonly (readonly [above: number, stamp: bigint])[];
  readonly keys: string | Uint8Array;
  readonly contexts: Uint8Array;
  /** This field and the following ones override the frame header. They default to the correct values. */
  readonly count: number;
  readonly length: number;
  readonly valuesAt: number;
  readonly contextsAt: number;
}

const FIXED_HEADER_BYTES = 63;
const HEADER_CHECKSUM_AT = 4;
const CHECKSUMMED_FROM = 8;
const LISTED = 1;

const VALID = {
  bucket: 'default',
  writerId: 'o'.repeat(21),
  first: 1,
  stamp: 5n,
  values: ['"one"', null],
  listed: [],
  keys: '["k","l"]',
  contexts: new Uint8Array(),
} as const satisfies Partial<FrameParts>;

/** Returns 0 for a tombstone. The checksum of a value has its lowest bit set. */
function computeChecksum(value: string | Uint8Array | null): number {
  if (value === null) return 0;
  const crc = crc32(Buffer.from(value));
  return crc % 2 === 1 ? crc : crc + 1;
}

const numbers = (size: 4 | 8, list: readonly (number | bigint)[]): Buffer => {
  const bytes = Buffer.alloc(size * list.length);
  list.forEach((n, i) => {
    if (size === 4) bytes.writeUInt32LE(Number(n), 4 * i);
    else bytes.writeBigUInt64LE(BigInt(n), 8 * i);
  });
  return bytes;
};

/** Builds a frame by hand, following docs/internals/protocol.md. The header checksum is always correct. */
export function forge(change: Partial<FrameParts> = {}): Buffer {
  const { bucket, writerId, first, stamp, listed, keys, contexts, ...parts } = { ...VALID, ...change };
  const values = parts.values.map((value) => Buffer.from(value ?? ''));
  let end = 0;
  const realEnds = values.map(({ length }) => {
    end += length;
    return end;
  });
  const ends = change.ends ?? realEnds;
  const checks = change.checks ?? parts.values.map(computeChecksum);
  const endsAndChecks = ends.flatMap((at, i) => [at, checks[i] ?? 0]);
  const listedRows = listed.flatMap(([above, at]) => [numbers(4, [above]), numbers(8, [at])]);
  const rows = Buffer.concat([numbers(4, endsAndChecks), ...listedRows]);
  const header = [Buffer.from(bucket, 'latin1'), rows, Buffer.from(keys), contexts];
  const sizes = header.map(({ length }) => length);
  const valuesAt = sizes.reduce((sum, size) => sum + size, FIXED_HEADER_BYTES);
  const length = values.reduce((sum, value) => sum + value.length, valuesAt);
  const firstBytes = Buffer.alloc(8);
  firstBytes.writeDoubleLE(first);
  const defaultFlags = listed.length > 0 ? LISTED : 0;
  // The frame marker, the hop count, two reserved bytes, and room for the header checksum.
  const prefix = Buffer.from([1, 1, 0, 0, 0, 0, 0, 0]);
  const bytes = Buffer.concat([
    prefix,
    numbers(4, [
      change.length ?? length,
      change.valuesAt ?? valuesAt,
      change.contextsAt ?? valuesAt - contexts.length,
      change.count ?? values.length,
    ]),
    firstBytes,
    numbers(8, [stamp]),
    Buffer.from(writerId.padEnd(21).slice(0, 21), 'latin1'),
    Buffer.from([change.flags ?? defaultFlags, bucket.length]),
    ...header,
    ...values,
  ]);
  const checksummed = bytes.subarray(CHECKSUMMED_FROM, change.valuesAt ?? valuesAt);
  bytes.writeUInt32LE(crc32(checksummed), HEADER_CHECKSUM_AT);
  return bytes;
}
