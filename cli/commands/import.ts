import type { ValueLimits } from '../../src/contract/values.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { getOrCreate } from '../../src/model/base/get-or-make.js';
import type { Connection } from '../../src/client/connection.js';
import { required, textOption, type CommandContext, type CommandModule } from '../command.js';
import { EXIT } from '../exit-codes.js';
import { note, print } from '../output.js';
import type { Session } from '../session.js';
import { listBuckets, requireBucket } from '../import-export/list-buckets.js';
import { bytesOf, formatOf, peek, sizeOf, spooled, STANDARD, type Format } from '../import-export/files.js';
import { Inventory } from '../import-export/completeness-check.js';
import { HEADER_PEEK_BYTES, isManifest, startsWithHeader } from '../import-export/manifest.js';
import { Progress, shownSeconds } from '../import-export/progress.js';
import { checkedEntry, type Entry, isBad, type Parsed } from '../import-export/record-format.js';
import { BatchSender } from '../import-export/batch-sender.js';
import { sinkTo } from '../import-export/bucket-sink.js';
import { portionsOf } from '../import-export/read-input.js';
import { Targets } from '../import-export/bucket-mapping.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<file>', 'the file; - is stdin']],
    options: [
      ['--format <format>', 'ndjson or json (default: by the name; stdin is ndjson)'],
      ['--strict', 'read and check everything before the first write; with a bad line nothing is written'],
      ['--from-bucket <name>', 'import only this bucket of the file'],
    ],
    details: `NDJSON holds {"key": ..., "value": ...} a line, JSON one object of key to value. Each record goes to
the bucket that it was exported from, unless --bucket names another. Nothing is written if an export is
truncated, or if one of its buckets is missing at the peer or has another policy. A bad line is
reported with its number and the rest goes on; the exit code is then 4. No digit of a number is
lost. It may be interrupted and run again: a key that is written twice holds the same. Counters are
brought to the number that the file has, and sets get its members beside those that they have.`,
    examples: [
      'config1 import data.ndjson',
      'config1 import data.json --strict',
      'config1 import backup.ndjson --from-bucket orders --bucket restored',
      'config1 import - < data.ndjson',
    ],
  },

  async run(context) {
    const named = required(context, 0);
    const format = formatOf(named, textOption(context, 'format'));
    const size = named === STANDARD ? undefined : await sizeOf(named);
    const { head, chunks } = await peek(bytesOf(named), HEADER_PEEK_BYTES);
    if (head.length === 0)
      throw new RumeurError('VALUE_INVALID', `${named === STANDARD ? 'stdin' : named} is empty`, {
        hint: 'check the command that wrote it: even the export of an empty database has a header',
      });
    const isStrict = context.options['strict'] === true;
    const isChecked = isStrict || (format === 'ndjson' && startsWithHeader(head));
    if (!isChecked) return (await Import.open(context, { file: named, format, size })).send(chunks);
    // The check reads the input twice, so a pipe goes to a temporary file first.
    const spool = size === undefined ? await spooled(chunks) : undefined;
    try {
      const file = spool?.file ?? named;
      const job = await Import.open(context, { file, format, size: await sizeOf(file) });
      return (await job.check(isStrict)) ? await job.send() : EXIT.refused;
    } finally {
      await spool?.remove();
    }
  },
};

interface Input {
  readonly file: string;
  readonly format: Format;
  /** In bytes; `undefined` for a pipe. */
  readonly size: number | undefined;
}

interface Destination {
  readonly session: Session;
  readonly client: Connection;
  readonly targets: Targets;
  readonly limits: ValueLimits;
}

interface Routed {
  readonly entry: Entry;
  readonly bucket: string;
  readonly policy: string;
}

class Import {
  readonly #input: Input;
  readonly #to: Destination;
  readonly #senders = new Map<string, BatchSender>();
  #bad = 0;
  #expired = 0;

  private constructor(input: Input, to: Destination) {
    this.#input = input;
    this.#to = to;
  }

  /** @throws RumeurError `BUCKET_UNKNOWN`, and the errors of `Session.connect` */
  static async open(context: CommandContext, input: Input): Promise<Import> {
    const { session } = context;
    const client = await session.connect();
    const buckets = await listBuckets(client);
    const to = session.options.bucket;
    if (to !== undefined) requireBucket(buckets, to);
    const targets = new Targets(buckets, { from: textOption(context, 'fromBucket'), to });
    return new Import(input, { session, client, targets, limits: (await session.target()).limits });
  }

  /**
   * Reads the whole input without writing.
   * @returns false if `isStrict` and a line is bad
   * @throws RumeurError if the export is incomplete, or does not fit the peer's buckets or the token
   */
  async check(isStrict: boolean): Promise<boolean> {
    const { session, client, targets } = this.#to;
    const progress = new Progress({ label: 'check', total: this.#input.size });
    const inventory = new Inventory();
    let lines = 0;
    try {
      for await (const { entries, position } of this.#read()) {
        for (const line of entries) {
          inventory.add(line);
          lines++;
          if (isStrict && !isManifest(line)) this.#route(line, progress);
        }
        progress.update(position, lines);
      }
    } finally {
      progress.end();
    }
    inventory.checkComplete();
    // An empty batch writes nothing, but needs a write grant on the bucket.
    for (const bucket of targets.check(inventory)) await client.call('setMany', [], { bucket });
    if (this.#bad === 0) return true;
    note(`nothing was written: ${count(this.#bad, `bad ${this.#unit}`)}`);
    if (session.json) await print(`${JSON.stringify({ written: 0, bad: this.#bad })}\n`);
    return false;
  }

  /** @returns the exit code */
  async send(chunks?: AsyncIterable<Uint8Array>): Promise<number> {
    const progress = new Progress({ label: 'import', total: this.#input.size });
    try {
      await this.#sendAll(progress, chunks);
    } finally {
      progress.end();
      this.#summarize(progress.seconds);
    }
    if (this.#to.session.json) {
      const seconds = Math.round(progress.seconds * 1000) / 1000;
      const result = { written: this.#written, bad: this.#bad, expired: this.#expired, seconds };
      await print(`${JSON.stringify(result)}\n`);
    }
    return this.#bad === 0 ? EXIT.done : EXIT.refused;
  }

  /** The size of a value is checked later, in `#route`, because its limit depends on the target. */
  #read(chunks?: AsyncIterable<Uint8Array>): ReturnType<typeof portionsOf> {
    const { file, format } = this.#input;
    return portionsOf(file, format, { ...this.#to.limits, valueBytes: Infinity }, chunks);
  }

  async #sendAll(progress: Progress, chunks: AsyncIterable<Uint8Array> | undefined): Promise<void> {
    const inventory = new Inventory();
    for await (const { entries, position } of this.#read(chunks)) {
      for (const line of entries) {
        inventory.add(line);
        const routed = isManifest(line) ? undefined : this.#route(line, progress);
        if (!routed) continue;
        if ((routed.entry.expiresAt ?? Infinity) <= Date.now()) this.#expired++;
        else await this.#senderTo(routed, progress).add(routed.entry);
      }
      progress.update(position, this.#written);
    }
    for (const sender of this.#senders.values()) await sender.finish();
    inventory.checkComplete();
    // Input without a header is not checked in advance, so a mistyped --from-bucket shows only now.
    if (chunks && this.#bad === 0) this.#to.targets.check(inventory);
  }

  /** Reports a bad line. Returns nothing for a line that is not to be written. */
  #route(line: Parsed, progress: Progress): Routed | undefined {
    if (!isBad(line) && !this.#to.targets.isSelected(line)) return undefined;
    const routed = isBad(line) ? line : this.#findTarget(line);
    if (!('problem' in routed)) return routed;
    this.#report(progress, line.number, routed.problem);
    return undefined;
  }

  #findTarget(entry: Entry): Routed | { readonly problem: string } {
    const { targets, limits } = this.#to;
    const target = targets.resolve(entry);
    if ('problem' in target) return target;
    // A set is written member by member, so its line may be larger than any value.
    const mayBeTooLarge = target.policy !== 'set' && entry.value.length > limits.valueBytes / 3;
    const checked = mayBeTooLarge ? checkedEntry(entry, limits) : entry;
    return isBad(checked) ? checked : { entry, ...target };
  }

  #senderTo({ bucket, policy }: Routed, progress: Progress): BatchSender {
    const { client, session } = this.#to;
    return getOrCreate(
      this.#senders,
      bucket,
      () =>
        new BatchSender(sinkTo(client, bucket, policy), {
          onBad: ({ number }, { message, code }) => this.#report(progress, number, `${message} (${code})`),
          patienceMs: session.options.timeoutMs,
        }),
    );
  }

  get #written(): number {
    return [...this.#senders.values()].reduce((sum, { written }) => sum + written, 0);
  }

  #report(progress: Progress, number: number, problem: string): void {
    this.#bad++;
    progress.say(`${this.#unit} ${number}: ${problem}`);
  }

  /** What is counted: `line` or `member`. */
  get #unit(): string {
    return this.#input.format === 'json' ? 'member' : 'line';
  }

  #summarize(seconds: number): void {
    const expired = this.#expired === 0 ? '' : `, ${count(this.#expired, 'expired key')} skipped`;
    const bad = this.#bad === 0 ? '' : `, ${count(this.#bad, `bad ${this.#unit}`)} left out`;
    note(`${count(this.#written, 'key')} written in ${shownSeconds(seconds)}${expired}${bad}`);
  }
}

const count = (number: number, unit: string): string =>
  `${number.toLocaleString('en-US')} ${unit}${number === 1 ? '' : 's'}`;
