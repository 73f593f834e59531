import { printStream } from '../reconnecting-stream.js';
import { isRecord } from '../../src/client/connection-errors.js';
import { getTextOption, type CommandModule } from '../command.js';
import { printDiagnostic, warnIfPattern, formatName } from '../output.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys that begin so']],
    options: [
      ['--since <cursor>', 'start for the present values first, or the cursor that a change came with'],
    ],
    details: `One change a line as it happens, wherever it was written: set <key> <value as JSON>,
or delete <key>; of sets add <key> <member> and remove <key> <member>. Values that stand side by side are
shown by the greatest of them, with their number: set <key> <value> (+1). Goes on until interrupted; when the connection is lost it says so on stderr,
connects again, and goes on where it was. With --json changes come with the cursor from which another watch goes on, at any peer.
If the peer cannot resume (after a restore, for example), --since start prints the line reset and then all
values again; --since <cursor> fails with CURSOR_EXPIRED; a plain watch warns and continues from now.`,
    examples: ['config1 watch', 'config1 watch user: --json', 'config1 watch --since start'],
  },

  async run(context) {
    const { session } = context;
    const [prefix = ''] = context.arguments;
    warnIfPattern(prefix);
    const given = getTextOption(context, 'since');
    const first = given ?? 'now';
    let since = first;
    // Changes are printed when their cursor arrives. A watch that resumes then prints none of them twice.
    let pending = '';
    await printStream(session, {
      event: 'change',
      again: 'going on where it was',
      async begin(client) {
        pending = '';
        await client.call('watch', session.rawOptions({ prefix, since }));
        printDiagnostic(
          `watching ${prefix === '' ? 'all keys' : `keys that begin with ${formatName(prefix)}`} at ${client.url}`,
        );
      },
      show(change) {
        const isMark = isRecord(change) && change['upToDate'] === true;
        if (!isMark) pending += `${session.json ? formatChangeJson(change) : formatChange(change)}\n`;
        if (!isRecord(change) || typeof change['cursor'] !== 'string') return '';
        since = change['cursor'];
        if (isMark && session.json && given !== undefined)
          pending += `${JSON.stringify({ upToDate: true, cursor: since })}\n`;
        const text = pending;
        pending = '';
        return text;
      },
      isOver({ code }) {
        // The caller of `--since <cursor>` holds state that only the caller can rebuild.
        if (code !== 'CURSOR_EXPIRED' || since === first || !['start', 'now'].includes(first)) return true;
        since = first;
        if (first === 'now')
          printDiagnostic('the peer cannot resume this watch: changes were missed; going on from now');
        else {
          printDiagnostic('the peer cannot resume this watch: printing all values again');
          process.stdout.write(session.json ? '{"reset":true}\n' : 'reset\n');
        }
        return false;
      },
    });
    return undefined;
  },
};

interface Change {
  readonly bucket: string;
  readonly key: string;
  /** JSON text, or how many bytes; `undefined` when the key was deleted, and of sets. */
  readonly value: string | number | undefined;
  readonly siblings: number | undefined;
  /** Of sets: what came or went. */
  readonly member: { readonly name: string; readonly added: boolean } | undefined;
  /** `expiresAt` and `tags`, as members of a JSON object with a leading comma; may be empty. */
  readonly metadata: string;
  readonly version: string;
  readonly timestamp: string;
  readonly cursor: string | undefined;
}

function parseChange(message: unknown): Change {
  if (!isRecord(message)) throw new TypeError('a change that is no object');
  const { bucket, key, value, siblings, member, added, version, timestamp, cursor } = message;
  return {
    bucket: String(bucket),
    key: String(key),
    value: value instanceof Uint8Array ? value.length : typeof value === 'string' ? value : undefined,
    siblings: typeof siblings === 'number' ? siblings : undefined,
    member: typeof member === 'string' ? { name: member, added: added === true } : undefined,
    metadata: ['expiresAt', 'tags']
      .map((name) => (message[name] === undefined ? '' : `,"${name}":${JSON.stringify(message[name])}`))
      .join(''),
    version: String(version),
    timestamp: String(timestamp),
    cursor: typeof cursor === 'string' ? cursor : undefined,
  };
}

export function formatChange(message: unknown): string {
  const { key, value, siblings, member } = parseChange(message);
  if (member) return `${member.added ? 'add' : 'remove'} ${formatName(key)} ${formatName(member.name)}`;
  if (value === undefined) return `delete ${formatName(key)}`;
  const shown = typeof value === 'number' ? `(${value} bytes)` : value;
  return `set ${formatName(key)} ${shown}${siblings === undefined ? '' : ` (+${siblings - 1})`}`;
}

/** The value stands in it as it was stored, digit by digit. */
export function formatChangeJson(message: unknown): string {
  const { bucket, key, version, timestamp, cursor, metadata, ...what } = parseChange(message);
  const where = cursor === undefined ? '' : `,"cursor":${JSON.stringify(cursor)}`;
  const head = `"bucket":${JSON.stringify(bucket)},"key":${JSON.stringify(key)}`;
  return `{${head},${formatContentJson(what)}${metadata},"version":${JSON.stringify(version)},"timestamp":${JSON.stringify(timestamp)}${where}}`;
}

function formatContentJson({
  value,
  siblings,
  member,
}: Pick<Change, 'value' | 'siblings' | 'member'>): string {
  if (member) return `"member":${JSON.stringify(member.name)},"added":${member.added}`;
  if (value === undefined) return '"deleted":true';
  const held = typeof value === 'number' ? `"bytes":${value}` : `"value":${value}`;
  return siblings === undefined ? held : `${held},"siblings":${siblings}`;
}
