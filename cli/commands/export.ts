import { RumeurError } from '../../src/data/base/errors.js';
import { isRecord, type PeerClient } from '../client.js';
import { AT, required, textOption, type CommandModule } from '../command.js';
import { note, print } from '../output.js';
import { entryPages, keyPages, memberPages, type EntryRow } from '../pages.js';
import type { Session } from '../session.js';
import { AtomicFile, formatOf, STANDARD, type Format } from '../transfer/files.js';
import { Progress, shownSeconds } from '../transfer/progress.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<file>', 'the file; - is stdout']],
    options: [
      ['--format <format>', 'ndjson or json (default: by the name; stdout is ndjson)'],
      ['--prefix <prefix>', 'only keys that begin so, as for a token that may read no others'],
      AT,
    ],
    details: `All keys of the bucket in the order of their bytes, values exactly as stored: NDJSON with
{"key":...,"value":...} a line, or one JSON object. Of values that stand side by side each has a line,
those after the first with "beside":true; JSON holds the greatest alone. A large set has several lines.
A file appears only when it is complete. Keys that change meanwhile are exported as they are when it is their turn.`,
    examples: ['config1 export data.ndjson', 'config1 export data.json', 'config1 export - | grep Ville'],
  },

  async run(context) {
    const { session } = context;
    const file = required(context, 0);
    const format = formatOf(file, textOption(context, 'format'));
    const client = await session.connect();
    const { keys: total, policy } = await bucketOf(client, session);
    const progress = new Progress({ label: 'export', total });
    const prefix = textOption(context, 'prefix') ?? '';
    const pages =
      policy === 'set' && format === 'ndjson'
        ? setPages(client, session, prefix)
        : textPages(client, session, prefix, format);
    let keys: number;
    try {
      keys = await (file === STANDARD
        ? writeAll(pages, format, progress, print)
        : toFile(file, (write) => writeAll(pages, format, progress, write)));
    } finally {
      progress.end();
    }
    note(
      `${keys.toLocaleString('en-US')} key${keys === 1 ? '' : 's'} exported in ${shownSeconds(progress.seconds)}`,
    );
    if (session.json && file !== STANDARD) await print(`${JSON.stringify({ exported: keys })}\n`);
    return undefined;
  },
};

type Write = (text: string) => Promise<void>;

async function toFile(path: string, fill: (write: Write) => Promise<number>): Promise<number> {
  const file = await AtomicFile.create(path);
  try {
    const keys = await fill((text) => file.write(text));
    await file.finish();
    return keys;
  } catch (error) {
    await file.discard();
    throw error;
  }
}

interface Page {
  readonly keys: number;
  readonly text: string;
}

/** @returns how many keys */
async function writeAll(
  pages: AsyncIterable<Page>,
  format: Format,
  progress: Progress,
  write: Write,
): Promise<number> {
  let keys = 0;
  if (format === 'json') await write('{');
  for await (const page of pages) {
    if (page.text !== '') await write(page.text);
    keys += page.keys;
    progress.update(keys, keys);
  }
  if (format === 'json') await write(keys === 0 ? '}\n' : '\n}\n');
  return keys;
}

async function* textPages(
  client: PeerClient,
  session: Session,
  prefix: string,
  format: Format,
): AsyncGenerator<Page> {
  let isFirst = true;
  for await (const rows of entryPages(client, session.rawOptions({ prefix }))) {
    if (rows.length === 0) continue;
    const text =
      format === 'json'
        ? members(rows, isFirst)
        : (await Promise.all(rows.map((row) => linesOf(client, session, row)))).join('');
    isFirst = false;
    yield { keys: rows.length, text };
  }
}

/** A set may be larger than any answer: its members come page by page, in a line each. */
async function* setPages(client: PeerClient, { options }: Session, prefix: string): AsyncGenerator<Page> {
  const where = options.bucket === undefined ? {} : { bucket: options.bucket };
  for await (const keys of keyPages(client, { ...where, prefix })) {
    for (const key of keys) {
      const name = JSON.stringify(key);
      for await (const page of memberPages(client, key, where)) {
        if (page.length > 0) yield { keys: 0, text: `{"key":${name},"value":${JSON.stringify(page)}}\n` };
      }
      yield { keys: 1, text: '' };
    }
  }
}

async function linesOf(
  client: PeerClient,
  session: Session,
  { key, value, siblings, expiresAt }: EntryRow,
): Promise<string> {
  const name = JSON.stringify(key);
  const ends = expiresAt === undefined ? '' : `"expiresAt":${expiresAt},`;
  if (siblings === undefined && value !== undefined) return `{"key":${name},${ends}${memberOf(value)}}\n`;
  const wanted = session.rawOptions(siblings === undefined ? {} : { siblings: true });
  const { value: held, found } = await client.call('get', key, wanted);
  // It may be gone by now.
  if (found !== true) return '';
  return (Array.isArray(held) ? held : [held])
    .map((one, i) => `{"key":${name},${i === 0 ? '' : '"beside":true,'}${ends}${memberOf(one)}}\n`)
    .join('');
}

/** A value, or bytes, which are no text. */
const memberOf = (value: unknown): string =>
  value instanceof Uint8Array
    ? `"base64":"${Buffer.from(value).toString('base64')}"`
    : `"value":${onOneLine(String(value))}`;

/** @throws RumeurError `VALUE_INVALID` for bytes */
const members = (rows: readonly EntryRow[], isFirst: boolean): string =>
  (isFirst ? '\n' : ',\n') +
  rows
    .map(({ key, value }) => {
      if (value !== undefined) return `${JSON.stringify(key)}:${onOneLine(value)}`;
      throw new RumeurError(
        'VALUE_INVALID',
        `${JSON.stringify(key)} holds bytes, which one JSON object cannot tell`,
        {
          hint: 'use --format ndjson',
        },
      );
    })
    .join(',\n');

/** Within the strings of JSON line breaks are escaped: those that are there stand between its tokens, where any white space will do. */
const onOneLine = (json: string): string => (/[\r\n]/.test(json) ? json.replace(/[\r\n]/g, ' ') : json);

async function bucketOf(
  client: PeerClient,
  { options }: Session,
): Promise<{ readonly keys: number; readonly policy: unknown }> {
  const { value } = await client.call('buckets', {});
  const bucket = options.bucket ?? 'default';
  const buckets = isRecord(value) ? value : {};
  const info = Object.hasOwn(buckets, bucket) ? buckets[bucket] : undefined;
  // Who may not read all of it is told no count.
  if (isRecord(info)) return { keys: Number(info['keys'] ?? 0), policy: info['policy'] };
  throw new RumeurError('BUCKET_UNKNOWN', `the peer has no bucket ${JSON.stringify(bucket)}`, {
    hint: `it has ${Object.keys(buckets).join(', ')}`,
  });
}
