import { AtomicFile } from '../../src/backup/targets/atomic-file.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { DEFAULT_BUCKET } from '../../src/model/base/ids.ts';
import type { Connection } from '../../src/client/connection.ts';
import type { Options } from '../../src/contract/shared-options.ts';
import { isControlBucket } from '../../src/services/restore/control-state.ts';
import { CONSISTENCY, getArgument, getTextOption, type CommandModule } from '../command.ts';
import { getSignalExitCode } from '../lock/run-with-lock.ts';
import { formatName, printDiagnostic, print, printValue, warnIfPattern } from '../output.ts';
import { catchUpWithLeader } from '../import-export/catch-up-with-leader.ts';
import {
  type BucketSummaries,
  canListAllBuckets,
  isBucketPattern,
  listCaughtUpBuckets,
  listLackingPeers,
  matchBuckets,
  requireBucket,
} from '../import-export/list-buckets.ts';
import {
  type ExportPage,
  formatValuePages,
  OBJECT_FORMATTER,
  type PlainValue,
  readValuePages,
  readNdjsonPages,
  type ExportSelection,
} from '../import-export/export-pages.ts';
import { formatCsvPages } from '../import-export/csv-writer.ts';
import { detectFormat, FORMATS, isTabular, STDIO } from '../import-export/files.ts';
import { getKeyField } from '../import-export/key-field.ts';
import { createRecordFormatter, type RecordFile } from '../import-export/plain-records.ts';
import { TransferProgress, formatSeconds } from '../import-export/progress.ts';
import type { LackingPeer } from '../../src/contract/schemas/status.ts';
import { formatCompleteUpTo } from '../../src/reporting/format-completeness.ts';
import { pluralize } from '../../src/reporting/format.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<file>', 'the file; - is stdout']],
    options: [
      ['--format <format>', 'csv, tsv, json or ndjson (default: from the file extension; ndjson for stdout)'],
      [
        '--key <field>',
        'write plain records, which have their key in this field; repeat it for a key of several',
        'repeated',
      ],
      ['--prefix <prefix>', 'export only keys with this prefix, for example with a restricted token'],
      CONSISTENCY,
    ],
    choices: { '--format': FORMATS },
    details: `Exports all buckets except the state of connectors, or
      only those given by --bucket: a name, or a pattern in which * matches any characters. NDJSON has a header with the buckets and
      their policies, then one {"key":...,"value":...} per line with its bucket, expiry and tags. A trailer
      lets import detect truncation. JSON is one object that maps keys to values. With --key, the
      file has only the records, as import --key reads them. With a pattern, the extra field rumeurBucket
      names the bucket of each. CSV and TSV have a column for each field of any record, a byte order mark, and an
      apostrophe before text that a spreadsheet would compute. The extra column rumeurTypes lets import
      read numbers, objects and missing fields back. JSON files and files written with --key have no metadata, and the command
      warns about anything left out. An existing file is replaced only after the
      export succeeds. The peer first fetches the writes of the other peers, and the command names each one
      whose recent writes the export may lack. The export is not a snapshot: each key has the value it had when it was read.`,
    examples: [
      'config1 export backup.ndjson',
      'config1 export data.json --bucket default',
      'config1 export cities.csv --key id --prefix city:',
      'config1 export orders.csv --key id --bucket "orders-*"',
      'config1 export - | grep city',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const file = getArgument(context, 0);
    const format = detectFormat(file, getTextOption(context, 'format'));
    const keyField = getKeyField(context, format);
    const hasMetadata = format === 'ndjson' && !keyField;
    const { bucket: requestedBucket, consistency } = cliSession.options;
    const namesBuckets = isBucketPattern(requestedBucket);
    if (namesBuckets && !hasMetadata && !keyField) {
      throw new RumeurError('ARGUMENT_INVALID', 'a JSON object cannot name the bucket of each key', {
        hint: 'for a pattern of buckets, export to an .ndjson file, or add --key <field>',
      });
    }
    const client = await cliSession.connect();
    const listed = await listCaughtUpBuckets(client, cliSession.options.timeoutMs);
    const buckets = await selectBuckets(client, listed, requestedBucket, hasMetadata);
    if ([...buckets.values()].some(({ notReady }) => notReady)) {
      printDiagnostic(
        'warning: the peer is not ready, so the export may lack keys and buckets of its cluster',
      );
    }
    const selection = await prepareReads(
      client,
      buckets,
      getTextOption(context, 'prefix') ?? '',
      consistency,
    );
    const total = [...buckets.values()].reduce((sum, { keys = 0 }) => sum + keys, 0);
    const progress = new TransferProgress({ label: 'export', total });
    const warn = (text: string): void => progress.log(formatLossWarning(text));
    const recordFile = keyField && { format, keyField, namesBuckets };
    const pages = hasMetadata
      ? readNdjsonPages(client, selection)
      : formatPages(readValuePages(client, selection, warn), recordFile);
    let keys: number;
    try {
      if (file === STDIO) keys = await writeAll(pages, progress, printValue);
      else keys = await writeToFile(file, (write) => writeAll(pages, progress, write));
    } finally {
      progress.end();
    }
    if (keys === 0) warnIfPattern(selection.prefix);
    const names = [...buckets.keys()];
    const exported = `${pluralize(keys, 'key')} exported`;
    const source = `bucket${names.length === 1 ? '' : 's'} ${names.join(', ')}`;
    printDiagnostic(`${exported} in ${formatSeconds(progress.seconds)} from the ${source}`);
    const mayLack = listLackingPeers(buckets);
    mayLack.forEach(warnOfLackingPeer);
    if (cliSession.json && file !== STDIO) {
      const summary = { exported: keys, buckets: names, ...(mayLack.length > 0 && { mayLack }) };
      await print(`${JSON.stringify(summary)}\n`);
    }
    return undefined;
  },
};

/** @param file `undefined` for one JSON object that maps keys to values */
function formatPages(
  values: AsyncIterable<readonly PlainValue[]>,
  file: RecordFile | undefined,
): AsyncIterable<ExportPage> {
  if (!file) return formatValuePages(values, OBJECT_FORMATTER);
  if (isTabular(file.format)) return formatCsvPages(values, file);
  return formatValuePages(values, createRecordFormatter(file));
}

/** When several buckets are exported, `consistency` applies only to the leader buckets. */
async function prepareReads(
  client: Connection,
  buckets: BucketSummaries,
  prefix: string,
  consistency: Options['consistency'],
): Promise<ExportSelection> {
  const policies = new Map([...buckets].map(([name, { policy }]) => [name, policy]));
  const hasLeader = (name: string): boolean => policies.get(name) === 'leader';
  if (consistency === undefined) {
    const leaderBuckets = [...policies.keys()].filter(hasLeader);
    await Promise.all(leaderBuckets.map((name) => catchUpWithLeader(client, name, prefix)));
  }
  const readOptions: ExportSelection['readOptions'] = (name) => {
    if (hasLeader(name)) return { consistency: consistency ?? 'stale' };
    return buckets.size === 1 ? { consistency } : {};
  };
  return { policies, prefix, readOptions };
}

function warnOfLackingPeer({ name, completeUpTo }: LackingPeer): void {
  const extent =
    completeUpTo === null
      ? `writes of ${name}`
      : `the writes that ${name} made after ${formatCompleteUpTo(completeUpTo)}`;
  printDiagnostic(formatName(`warning: the export may lack ${extent}`));
}

const formatLossWarning = (text: string): string =>
  `warning: ${text}; --format ndjson without --key exports everything`;

/** @throws RumeurError `BUCKET_UNKNOWN`; `FORBIDDEN` if the export would silently miss buckets */
async function selectBuckets(
  client: Connection,
  buckets: BucketSummaries,
  requestedBucket: string | undefined,
  hasMetadata: boolean,
): Promise<BucketSummaries> {
  if (requestedBucket && isBucketPattern(requestedBucket)) {
    return selectByPattern(client, buckets, requestedBucket);
  }
  if (requestedBucket === undefined && !(await canListAllBuckets(client))) {
    throw new RumeurError(
      'FORBIDDEN',
      'cannot export all buckets: the token does not grant access to all of them',
      {
        hint: `use a token with "read *:*", or select one bucket with --bucket: ${[...buckets.keys()].join(', ')}`,
      },
    );
  }
  const userBuckets = [...buckets].filter(([name, { policy }]) => !isControlBucket(name, policy));
  if (requestedBucket === undefined && hasMetadata) return new Map(userBuckets);
  const name = requestedBucket ?? DEFAULT_BUCKET;
  const bucket = requireBucket(buckets, name);
  const others = userBuckets.filter(([other, { keys }]) => other !== name && keys !== 0);
  if (requestedBucket === undefined && others.length > 0) {
    const omitted = others.map(([other]) => other).join(', ');
    printDiagnostic(formatLossWarning(`this format leaves out these buckets: ${omitted}`));
  }
  if (!hasMetadata && bucket.policy !== 'lww') {
    printDiagnostic(
      formatLossWarning(`this format does not record the policy "${bucket.policy}" of ${name}`),
    );
  }
  return new Map([[name, bucket]]);
}

async function selectByPattern(
  client: Connection,
  buckets: BucketSummaries,
  pattern: string,
): Promise<BucketSummaries> {
  const matches = matchBuckets(buckets, pattern);
  if (!(await canListAllBuckets(client))) {
    printDiagnostic(
      `warning: ${JSON.stringify(pattern)} selects only the buckets that the token has a grant for`,
    );
  }
  return matches;
}

type Write = (text: string) => Promise<void>;

async function writeToFile(path: string, fill: (write: Write) => Promise<number>): Promise<number> {
  const file = await AtomicFile.create(path);
  const interrupt = (signal: NodeJS.Signals): void =>
    void file.discard().finally(() => process.exit(getSignalExitCode(signal)));
  process.once('SIGINT', interrupt).once('SIGTERM', interrupt);
  try {
    const keys = await fill((text) => file.write(text));
    await file.finish();
    return keys;
  } catch (error) {
    await file.discard();
    throw error;
  } finally {
    process.off('SIGINT', interrupt).off('SIGTERM', interrupt);
  }
}

/** @returns the number of keys written */
async function writeAll(
  pages: AsyncIterable<ExportPage>,
  progress: TransferProgress,
  write: Write,
): Promise<number> {
  let keys = 0;
  for await (const page of pages) {
    if (page.text !== '') await write(page.text);
    keys += page.keys;
    // An export measures its progress in keys, so the position and the count are the same.
    progress.update(keys, keys);
  }
  return keys;
}
