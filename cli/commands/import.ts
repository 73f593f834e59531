import type { ValueLimits } from '../../src/contract/key-value-validation.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import type { Connection } from '../../src/client/connection.ts';
import {
  getArgument,
  getTextOption,
  type CommandContext,
  type CommandModule,
  usageError,
} from '../command.ts';
import { mayExceedBytes } from '../bulk-load/size-bounds.ts';
import { EXIT } from '../exit-codes.ts';
import { printDiagnostic, print } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { listBuckets, requireBucket } from '../import-export/list-buckets.ts';
import {
  readChunks,
  detectFormat,
  peek,
  getFileSize,
  spoolToFile,
  STDIO,
  FORMATS,
  isTabular,
  type FileFormat,
} from '../import-export/files.ts';
import { QUOTINGS } from '../import-export/csv-dialect.ts';
import { CompletenessCheck } from '../import-export/completeness-check.ts';
import { HEADER_PEEK_BYTES, isManifest, startsWithHeader } from '../import-export/manifest.ts';
import { TransferProgress, formatSeconds } from '../import-export/progress.ts';
import {
  validateRecord,
  type ImportRecord,
  isInvalidRecord,
  type ParsedRecord,
} from '../import-export/record-format.ts';
import { ImportLoaders, type Routed, startsValue } from '../import-export/import-loaders.ts';
import { LastRecords } from '../import-export/last-records.ts';
import { getMode, MODES, type Mode } from '../restore/mode.ts';
import { countOutcome, formatOutcomes } from '../restore/summary.ts';
import { DuplicateKeys } from '../import-export/duplicate-keys.ts';
import { getKeyField } from '../import-export/key-field.ts';
import { shorten } from '../import-export/text.ts';
import { type InputOptions, readInput } from '../import-export/read-input.ts';
import { BucketMapper } from '../import-export/bucket-mapper.ts';
import { pluralize } from '../../src/reporting/format.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<file>', 'the file; - is stdin']],
    options: [
      ['--format <format>', 'csv, tsv, json or ndjson (default: from the file extension; ndjson for stdin)'],
      [
        '--key <field>',
        'store each record whole, under the value of this column or field; a.b is a nested field. Repeat it to join several with a colon',
        'repeated',
      ],
      ['--prefix <prefix>', 'with --key: put this text before each key'],
      [
        '--encoding <name>',
        'such as windows-1252 or shift_jis (default: utf-8, or utf-16 with a byte order mark)',
      ],
      [
        '--quoting <style>',
        'csv: quotes enclose fields. none: quotes are text (default: csv; detected if tabs separate the fields)',
      ],
      ['--allow-short-rows', 'read the missing last fields of any row as empty, without a warning'],
      ['--mode <mode>', 'missing (default): write only absent keys. replace: also replace different values'],
      ['--strict', 'validate the whole input first, and write nothing if a record is invalid'],
      ['--from-bucket <name>', 'import only this bucket of the file'],
    ],
    choices: { '--format': FORMATS, '--quoting': QUOTINGS, '--mode': MODES },
    details: `With --key, the file is CSV or TSV with a header line, a JSON array of records, or one record per line.
      A CSV row becomes an object of strings, unless an export has added types. The delimiter can be a comma, a semicolon, a tab or |.
      Titles, empty rows, unused columns and the spaces around a field are skipped.
      Without --key, NDJSON has one {"key": ..., "value": ...} per line, and JSON is one object that maps keys
      to values. Each record goes to the bucket that it was exported from, unless --bucket names another.
      With --key, the field rumeurBucket names that bucket, and is not stored.
      Nothing is written if an export is truncated, or if one of its buckets is missing at the peer or has a
      different policy. Invalid records are reported with their line and key, and skipped. If a key occurs
      twice, the last record wins. The command reports such duplicates in CSV, in JSON, and with --key. The
      exit code is 4 if a record was invalid, if a duplicate was reported, or if a different value was kept
      and --mode was not given. Numbers keep their full precision. You can safely interrupt an import and run
      it again. Neither mode deletes a key, and both add set members to the existing members.`,
    examples: [
      'config1 import cities.csv --key id --prefix city:',
      'config1 import population.csv --key country --key year',
      'config1 import users.json --key email',
      'config1 import mongoexport.json --key _id',
      'config1 import films.tsv --key id --quoting none --encoding windows-1252',
      'config1 import data.ndjson',
      'config1 import data.json --strict --mode replace',
      'config1 import backup.ndjson --from-bucket orders --bucket restored',
      'config1 import - < data.ndjson',
    ],
  },

  async run(context) {
    const path = getArgument(context, 0);
    const format = detectFormat(path, getTextOption(context, 'format'));
    const keyField = getKeyField(context, format);
    if (!keyField && getTextOption(context, 'prefix') !== undefined) {
      throw new RumeurError('ARGUMENT_INVALID', '--prefix needs --key', { hint: 'add --key <field>' });
    }
    const mode = getMode(context, 'import');
    const rowOptions = parseRowOptions(context, format);
    const size = path === STDIO ? undefined : await getFileSize(path);
    const source = readChunks(path);
    const { head, chunks } = await peek(source, HEADER_PEEK_BYTES);
    if (head.length === 0) {
      throw new RumeurError('VALUE_INVALID', `${path === STDIO ? 'stdin' : path} is empty`, {
        hint: 'check the command that produced the input; even an export of an empty database contains a header',
      });
    }
    const isStrict = context.options['strict'] === true;
    const isExport = format === 'ndjson' && startsWithHeader(head);
    const encoding = getTextOption(context, 'encoding');
    // Check these first, so that a truncated or malformed file, or a wrong encoding, writes nothing.
    const needsCheck = isStrict || isExport || format === 'json' || encoding !== undefined;
    const input = { format, encoding, keyField, isStrict, needsCheck, mode, ...rowOptions };
    if (!needsCheck && mode === 'replace') {
      const job = await Import.open(context, { ...input, file: path, size });
      return job.send(chunks);
    }
    // The input is read twice, once to check it or to find the last record of each key, and once to import
    // it. A pipe can be read only once, so it is copied to a temporary file first.
    const isPipe = size === undefined;
    const spool = isPipe ? await spoolToFile(chunks) : undefined;
    // Close the input, because each pass opens the file itself.
    await source.return(undefined);
    try {
      const file = spool?.file ?? path;
      const job = await Import.open(context, { ...input, file, size: await getFileSize(file) });
      const isValid = await job.check();
      return isValid ? await job.send() : EXIT.refused;
    } finally {
      await spool?.remove();
    }
  },
};

/** @throws RumeurError `ARGUMENT_INVALID` */
function parseRowOptions(
  context: CommandContext,
  format: FileFormat,
): Pick<Input, 'quoting' | 'allowsShortRows'> {
  const style = getTextOption(context, 'quoting');
  const quoting = QUOTINGS.find((candidate) => candidate === style);
  if (quoting !== style) {
    throw usageError('import', `--quoting must be csv or none, got ${JSON.stringify(style)}`);
  }
  const allowsShortRows = context.options['allowShortRows'] === true;
  if (!isTabular(format) && (quoting !== undefined || allowsShortRows)) {
    throw usageError('import', '--quoting and --allow-short-rows need a CSV or TSV file');
  }
  return { quoting, allowsShortRows };
}

interface Input extends Omit<InputOptions, 'limits' | 'warn' | 'note'> {
  /** Whether a bad record, a duplicate key or a warning must prevent the whole import. */
  readonly isStrict: boolean;
  /** Whether a truncated input or a wrong bucket must prevent the whole import. */
  readonly needsCheck: boolean;
  readonly mode: Mode | undefined;
  /** The size of the input in bytes, or `undefined` for a pipe. */
  readonly size: number | undefined;
}

interface Destination {
  readonly cliSession: CliSession;
  readonly client: Connection;
  readonly targets: BucketMapper;
  readonly limits: ValueLimits;
  readonly clusterClock: () => number;
}

/** The outcomes of a key that keeps a value other than the one in the file. */
const SKIPPED = ['exists', 'ephemeral'] as const;

class Import {
  readonly #input: Input;
  readonly #destination: Destination;
  /** Absent if each record replaces the earlier ones of its key. */
  readonly #lastRecords: LastRecords | undefined;
  /** The keys that `#route` has accepted in the current pass, if each may occur only once. */
  #duplicateKeys: DuplicateKeys | undefined;
  #invalidCount = 0;
  #expiredCount = 0;
  #duplicateCount = 0;

  private constructor(input: Input, destination: Destination) {
    this.#input = input;
    this.#destination = destination;
    this.#lastRecords = input.mode === 'replace' ? undefined : new LastRecords();
  }

  /** @throws RumeurError `BUCKET_UNKNOWN`, and the errors of `CliSession.connect` */
  static async open(context: CommandContext, input: Input): Promise<Import> {
    const { cliSession } = context;
    const client = await cliSession.connect();
    const buckets = new Map(await listBuckets(client));
    const to = cliSession.options.bucket;
    // `--bucket` may be a qualified name, `name@id`, which the listing does not always contain.
    if (to !== undefined) buckets.set(to, requireBucket(buckets, to));
    const targets = new BucketMapper(buckets, { from: getTextOption(context, 'fromBucket'), to });
    const { limits } = await cliSession.target();
    const clusterClock = await createClusterClock(client);
    return new Import(input, { cliSession, client, targets, limits, clusterClock });
  }

  /**
   * Reads the whole input without writing anything, and validates it if `needsCheck` is set.
   * @returns false if `isStrict` is set, and a record is invalid or a key is repeated
   * @throws RumeurError if the export is incomplete, if its buckets do not match the peer's, or if the token
   *   may not write to them
   */
  async check(): Promise<boolean> {
    const { isStrict } = this.#input;
    const { cliSession, client, targets } = this.#destination;
    const progress = new TransferProgress({ label: 'check', total: this.#input.size });
    const completeness = new CompletenessCheck();
    let lines = 0;
    try {
      for await (const { entries, position } of this.#read(progress, 'check')) {
        for (const line of entries) {
          completeness.add(line);
          lines++;
          // Only the side effect of `#route` is needed: it reports and counts an invalid line.
          if (isStrict && !isManifest(line)) this.#route(line, progress);
          if (!isManifest(line)) this.#noteKey(line, lines);
        }
        progress.update(position, lines);
      }
      this.#lastRecords?.finish();
    } finally {
      this.#lastRecords?.close();
      progress.end();
    }
    if (!this.#input.needsCheck) return true;
    completeness.checkComplete();
    // Check the token's write permission on each bucket by sending an empty batch, which writes nothing.
    for (const bucket of targets.check(completeness)) await client.call('setMany', [], { bucket });
    if (this.#isClean) return true;
    printDiagnostic(`nothing was written: ${this.#listProblems().join(', ')}`);
    const result = { written: 0, bad: this.#invalidCount, duplicates: this.#duplicateCount };
    if (cliSession.json) await print(`${JSON.stringify(result)}\n`);
    return false;
  }

  /** Adds a record to `#lastRecords`, unless the import is going to skip it. */
  #noteKey(line: ParsedRecord, index: number): void {
    if (!this.#lastRecords || isInvalidRecord(line)) return;
    if (!this.#destination.targets.isSelected(line) || this.#isExpired(line)) return;
    const routed = this.#findTarget(line);
    if ('problem' in routed || !startsValue(routed)) return;
    this.#lastRecords.add(routed.bucket, line.key, index);
  }

  /**
   * @param chunks the open input, if the caller has skipped `check`. By default, the file is read again.
   * @returns the exit code
   */
  async send(chunks?: AsyncGenerator<Uint8Array>): Promise<number> {
    const progress = new TransferProgress({ label: 'import', total: this.#input.size });
    const { client, cliSession } = this.#destination;
    const loaders = new ImportLoaders({
      client,
      timeoutMs: cliSession.options.timeoutMs,
      replaces: this.#input.mode === 'replace',
      onInvalid: (record, error) => this.#report(progress, record, `${error.message} (${error.code})`),
    });
    try {
      await this.#sendAll(loaders, progress, chunks);
    } finally {
      progress.end();
      this.#summarize(loaders, progress.seconds);
    }
    const skipped = countSkipped(loaders);
    if (cliSession.json) {
      const seconds = Math.round(progress.seconds * 1000) / 1000;
      const result = {
        written: loaders.written,
        unchanged: countOutcome(loaders.reports, 'unchanged'),
        skipped,
        bad: this.#invalidCount,
        duplicates: this.#duplicateCount,
        expired: this.#expiredCount,
        seconds,
      };
      await print(`${JSON.stringify(result)}\n`);
    }
    if (skipped > 0 && this.#input.mode === undefined) {
      printDiagnostic(
        'to overwrite different values, pass --mode replace; to keep them, pass --mode missing',
      );
      return EXIT.refused;
    }
    return this.#isClean ? EXIT.done : EXIT.refused;
  }

  /**
   * Reads the input without a limit on value size. `#route` checks the size later, because the limit depends
   * on the target bucket.
   * It reports warnings, and the repeated keys among the records that the caller routes, unless it only prepares
   * an import that is not strict.
   */
  async *#read(
    progress: TransferProgress,
    pass: 'check' | 'send',
    chunks?: AsyncGenerator<Uint8Array>,
  ): ReturnType<typeof readInput> {
    const { format, keyField, isStrict } = this.#input;
    const reportsProblems = pass === 'send' || isStrict;
    const limits = { ...this.#destination.limits, valueBytes: Infinity };
    const warn = (text: string): void => {
      if (!reportsProblems) return;
      if (isStrict) this.#invalidCount++;
      progress.log(isStrict ? text : `warning: ${text}`);
    };
    const note = (text: string): void => {
      if (pass === 'send') progress.log(text);
    };
    // An export repeats a key for its siblings, and for the pages of a set.
    const mayRepeatKeys = format === 'ndjson' && !keyField;
    if (reportsProblems && !mayRepeatKeys) this.#duplicateKeys = new DuplicateKeys();
    try {
      yield* readInput({ ...this.#input, limits, warn, note }, chunks);
      for (const { key, line, earlierLine } of this.#duplicateKeys?.list() ?? []) {
        this.#duplicateCount++;
        const problem =
          line === earlierLine ? 'occurs twice in this line' : `repeats the key of line ${earlierLine}`;
        progress.log(`${formatPlace({ number: line, key })}: ${problem}`);
      }
    } finally {
      this.#duplicateKeys?.close();
    }
  }

  #isExpired({ expiresAt }: ImportRecord): boolean {
    return expiresAt !== undefined && expiresAt <= this.#destination.clusterClock();
  }

  async #sendAll(
    loaders: ImportLoaders,
    progress: TransferProgress,
    chunks: AsyncGenerator<Uint8Array> | undefined,
  ): Promise<void> {
    const completeness = new CompletenessCheck();
    let lines = 0;
    for await (const { entries, position } of this.#read(progress, 'send', chunks)) {
      for (const line of entries) {
        completeness.add(line);
        lines++;
        if (isManifest(line)) continue;
        const routed = this.#route(line, progress);
        if (!routed) continue;
        if (this.#isExpired(routed.record)) this.#expiredCount++;
        else await loaders.add(routed, this.#lastRecords?.isSuperseded(lines) ?? false);
      }
      progress.update(position, loaders.written);
    }
    await loaders.finish();
    completeness.checkComplete();
    // An input file that has no header is not checked before the import starts. For such input, a mistyped
    // `--from-bucket` can be detected only here.
    if (!this.#input.needsCheck && this.#invalidCount === 0) this.#destination.targets.check(completeness);
  }

  /**
   * Returns the target bucket of a line, or `undefined` if the line must be skipped. Also reports invalid
   * lines.
   */
  #route(line: ParsedRecord, progress: TransferProgress): Routed | undefined {
    if (isInvalidRecord(line)) {
      this.#report(progress, line, line.problem);
      return undefined;
    }
    if (!this.#destination.targets.isSelected(line)) return undefined;
    const routed = this.#findTarget(line);
    if ('problem' in routed) {
      this.#report(progress, line, routed.problem);
      return undefined;
    }
    this.#duplicateKeys?.add(line.key, line.number, routed.bucket);
    return routed;
  }

  #findTarget(record: ImportRecord): Routed | { readonly problem: string } {
    const { targets, limits } = this.#destination;
    const target = targets.resolve(record);
    if ('problem' in target) return target;
    // The value size limit does not apply to a record for a set bucket, because each member is written
    // separately.
    const mayBeTooLarge = target.policy !== 'set' && mayExceedBytes(record.value, limits.valueBytes);
    const checked = mayBeTooLarge ? validateRecord(record, limits) : record;
    return isInvalidRecord(checked) ? checked : { record, bucket: target.bucket, policy: target.policy };
  }

  #report(progress: TransferProgress, place: Place, problem: string): void {
    this.#invalidCount++;
    progress.log(`${formatPlace(place)}: ${problem}`);
  }

  get #isClean(): boolean {
    return this.#invalidCount === 0 && this.#duplicateCount === 0;
  }

  #summarize(loaders: ImportLoaders, seconds: number): void {
    for (const line of formatOutcomes(loaders.reports, SKIPPED)) printDiagnostic(line);
    const parts = [`${pluralize(loaders.written, 'key')} written in ${formatSeconds(seconds)}`];
    const unchanged = countOutcome(loaders.reports, 'unchanged');
    const skipped = countSkipped(loaders);
    if (unchanged > 0) parts.push(`${pluralize(unchanged, 'key')} unchanged`);
    if (skipped > 0) parts.push(`${pluralize(skipped, 'existing key')} skipped`);
    if (this.#expiredCount > 0) parts.push(`${pluralize(this.#expiredCount, 'expired key')} skipped`);
    printDiagnostic([...parts, ...this.#listProblems()].join(', '));
  }

  #listProblems(): string[] {
    const problems: string[] = [];
    const unit = this.#input.format === 'ndjson' ? 'bad line' : 'bad record';
    const outcome = this.#input.isStrict ? '' : ' skipped';
    if (this.#invalidCount > 0) problems.push(pluralize(this.#invalidCount, unit) + outcome);
    if (this.#duplicateCount > 0) problems.push(pluralize(this.#duplicateCount, 'duplicate key'));
    return problems;
  }
}

const countSkipped = ({ reports }: ImportLoaders): number =>
  SKIPPED.reduce((sum, outcome) => sum + countOutcome(reports, outcome), 0);

type Place = Pick<ParsedRecord, 'number' | 'key'>;

function formatPlace({ number, key }: Place): string {
  if (key === undefined) return `line ${number}`;
  return `line ${number}, key ${JSON.stringify(shorten(key))}`;
}

/** Keys expire by the time of the cluster, and the local clock may be wrong. Every token may call `whoami`. */
async function createClusterClock(client: Connection): Promise<() => number> {
  const { value } = await client.call('whoami', {});
  const { now } = value;
  const offsetMs = now - performance.now();
  return () => performance.now() + offsetMs;
}
