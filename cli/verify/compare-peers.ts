import { formatNumber } from '../../src/reporting/format.ts';
import type { BucketComparison, DifferentWrite } from '../../src/contract/schemas/status.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import type { Connection } from '../../src/client/connection.ts';
import { colors } from '../format/colors.ts';
import { formatName, printDiagnostic } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { type TableCell, formatTable } from '../format/table.ts';
import { TransferProgress } from '../import-export/progress.ts';

/**
 * The maximum time that a peer can take for one comparison, including any wait before the comparison starts.
 */
const COMPARISON_MS = 400_000;
const REDRAW_MS = 1000;
/** The maximum number of differences listed per comparison. */
const MAX_LISTED_KEYS = 20;

/**
 * Compares the buckets one at a time, so that progress can be shown.
 * @throws RumeurError `PEER_UNREACHABLE` if no other holder is connected, and the errors of `verify` for
 *   a named peer
 */
export async function comparePeers(
  cliSession: CliSession,
  peer: string | undefined,
): Promise<BucketComparison[]> {
  const client = await cliSession.connect();
  const peerCount = peer === undefined ? await countLinked(client) : 1;
  const timeoutMs = COMPARISON_MS * peerCount;
  const buckets = await listBucketNames(client, cliSession.options.bucket);
  const progress = new TransferProgress({ label: 'verify', total: buckets.length, unit: 'buckets' });
  const comparisons: BucketComparison[] = [];
  let done = 0;
  const timer = setInterval(() => progress.update(done, done), REDRAW_MS);
  try {
    for (const bucket of buckets) {
      const options = peer === undefined ? { bucket } : { bucket, peer };
      try {
        const { value } = await client.callWithin(timeoutMs, 'verify', options);
        comparisons.push(...value);
      } catch (error) {
        const { code, message } = toRumeurError(error);
        const canSkip = code === 'BUCKET_UNAVAILABLE' && buckets.length > 1;
        if (!canSkip) throw error;
        // A comparison with a named peer covers only local copies, so a skipped bucket needs no warning.
        if (peer === undefined) printDiagnostic(formatName(`warning: skipped ${bucket}: ${message}`));
      }
      done++;
      progress.update(done, done);
    }
  } finally {
    clearInterval(timer);
    progress.end();
  }
  if (peer === undefined) await reportUnlinked(client, comparisons);
  if (comparisons.length > 0) return comparisons;
  throw new RumeurError('PEER_UNREACHABLE', 'no other holder is connected: nothing to compare with', {
    hint: '`bucket show` lists the holders of a bucket',
  });
}

/** In a partial view, a result without differences says nothing about most peers. */
async function reportUnlinked(client: Connection, comparisons: readonly BucketComparison[]): Promise<void> {
  const { value: peers } = await client.call('getPeers', {});
  const compared = new Set<string | null>(comparisons.map(({ peer }) => peer));
  const skipped = peers.filter(({ id, state }) => state === 'alive' && !compared.has(id));
  if (skipped.length === 0) return;
  const names = skipped.map(({ name, id }) => formatName(name ?? id ?? '-')).join(', ');
  const { value: status } = await client.call('status', {});
  // In a full mesh, this peer has already failed to dial them.
  const advice = status.activeView ? 'run "verify <peer>" for each' : 'run "verify" at each';
  printDiagnostic(`live peers without a link were not compared; ${advice}: ${names}`);
}

async function countLinked(client: Connection): Promise<number> {
  const { value } = await client.call('getPeers', {});
  const linked = value.filter(({ state }) => state === 'connected').length;
  if (linked > 0) return linked;
  throw new RumeurError('PEER_UNREACHABLE', 'no other peer is connected: nothing to compare with', {
    hint: 'run getPeers to list the known peers',
  });
}

async function listBucketNames(client: Connection, bucket: string | undefined): Promise<string[]> {
  if (bucket !== undefined) return [bucket];
  const { value } = await client.call('buckets', {});
  return Object.keys(value);
}

/** Formats a table of the comparisons, followed by the differing keys. */
export function formatComparisons(comparisons: readonly BucketComparison[]): string {
  const rows = comparisons.map((comparison) => [
    formatPeer(comparison),
    formatBucket(comparison),
    formatResult(comparison.result),
    formatCount(comparison.behind),
    formatCount(comparison.ahead),
    formatCount(comparison.result === 'refused' ? null : comparison.differences),
    formatNumber(comparison.roundTrips),
    formatNumber(comparison.bytes),
  ]);
  const head = [
    'peer',
    'bucket',
    'result',
    'missing here',
    'missing there',
    'differences',
    'round trips',
    'bytes',
  ];
  const remarks = [...comparisons.flatMap(formatRemarks), ...describeSkippedShards(comparisons)];
  const parts = [formatTable(head, rows).trimEnd()];
  if (remarks.length > 0) parts.push(remarks.join('\n'));
  parts.push(formatVerdict(comparisons));
  return `${parts.join('\n\n')}\n`;
}

/** Summarizes the result, including how many comparisons could not run. */
function formatVerdict(comparisons: readonly BucketComparison[]): string {
  const different = comparisons.filter(({ result }) => result === 'lagging' || result === 'different').length;
  const equal = comparisons.filter(({ result }) => result === 'equal').length;
  const all = comparisons.length;
  const skipped = all - equal - different;
  if (skipped === 0) {
    return different === 0 ? colors.green('nothing differs') : colors.yellow('something differs');
  }
  if (skipped === all) return colors.yellow(`none of ${all} could be compared`);
  const found = different === 0 ? 'nothing differs, but' : 'something differs, and';
  return colors.yellow(`${found} ${skipped} of ${all} could not be compared`);
}

function describeSkippedShards(comparisons: readonly BucketComparison[]): string[] {
  const shardCounts = new Map(comparisons.map(({ bucket, shards = 1 }) => [bucket, shards]));
  return [...shardCounts].flatMap(([bucket, shards]) => {
    const ofBucket = comparisons.filter((comparison) => comparison.bucket === bucket);
    const { size } = new Set(ofBucket.map(({ shard }) => shard));
    if (size >= shards) return [];
    return `bucket ${bucket}: compared ${size} of ${shards} shards; the others have no second copy to compare with`;
  });
}

const formatBucket = ({ bucket, shard }: BucketComparison): string =>
  shard === undefined ? bucket : `${bucket}, shard ${shard}`;

function formatPeer({ url, name, peer, comparedAt }: BucketComparison): string {
  const other = url ?? name ?? peer;
  return comparedAt === undefined ? other : `${other} (from ${comparedAt})`;
}

const formatCount = (value: number | null): string => (value === null ? '-' : formatNumber(value));

function formatResult(result: BucketComparison['result']): TableCell {
  if (result === 'equal') return { styled: colors.green(result) };
  return { styled: result === 'lagging' ? colors.yellow(result) : colors.red(result) };
}

function formatRemarks(comparison: BucketComparison): string[] {
  const { reason, differences, examples, inconclusive } = comparison;
  const subject = `${formatName(formatPeer(comparison))}, bucket ${formatBucket(comparison)}`;
  const lines = reason === null ? [] : [`${subject}: ${formatName(reason)}`];
  if (differences > 0) {
    lines.push(`${subject}: ${formatWrites(differences)} although both peers have the same version vector`);
    const named = examples.slice(0, MAX_LISTED_KEYS);
    lines.push(...named.map(formatExample));
    if (differences > named.length) {
      lines.push(`  and ${formatNumber(differences - named.length)} more`);
    }
  }
  if (inconclusive > 0) {
    lines.push(`${subject}: ${formatWrites(inconclusive)}, possibly because writes are still in transit`);
  }
  return lines;
}

const formatWrites = (number: number): string =>
  number === 1 ? '1 write differs' : `${formatNumber(number)} writes differ`;

const LOCATION_LABELS: Readonly<Record<DifferentWrite['where'], string>> = {
  'only-here': 'present here, deleted there',
  'replaced-there': 'present here, superseded there',
  'only-there': 'present there, missing here',
  content: 'present at both peers with different content',
};

function formatExample({ key, member, version, where }: DifferentWrite): string {
  const name = member === undefined ? formatName(key) : `${formatName(key)}: ${formatName(member)}`;
  return `  ${name}  ${LOCATION_LABELS[where]} (${version})`;
}
