import { printStream } from '../reconnecting-stream.js';
import { isRecord } from '../../src/client/connection-errors.js';
import { getTextOption, type CommandModule } from '../command.js';
import { printDiagnostic, warnIfPattern, formatName } from '../output.js';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [['--since <cursor>', '"start" to print the current values first, or a cursor to resume from']],
    details: `Prints one line for each change made at any peer, until interrupted: "set <key> <value as JSON>"
      or "delete <key>", and for sets "add <key> <member>" or "remove <key> <member>". For siblings, prints
      the greatest value and the number of others: "set <key> <value> (+1)". If the connection is lost, warns
      on stderr, reconnects and resumes. With --json, changes include a cursor from which another watch can
      resume at any peer. Sometimes the peer cannot resume, for example after a restore. Then --since start
      prints "reset" and all values again, --since <cursor> fails with CURSOR_EXPIRED, and a plain watch warns
      and continues from now.`,
    examples: ['config1 watch', 'config1 watch user: --json', 'config1 watch --since start'],
  },

  async run(context) {
    const { session } = context;
    const [prefix = ''] = context.arguments;
    warnIfPattern(prefix);
    const given = getTextOption(context, 'since');
    const first = given ?? 'now';
    let since = first;
    // Buffer each change until the peer sends a cursor that points past that change. After a reconnect, the
    // watch resumes from the last cursor received, and the peer resends all later changes. Without the
    // buffer, those changes would be printed twice.
    let pending = '';
    await printStream(session, {
      event: 'change',
      reconnectNote: 'resuming the watch',
      async subscribe(client) {
        pending = '';
        await client.call('watch', session.rawOptions({ prefix, since }));
        printDiagnostic(
          `watching ${prefix === '' ? 'all keys' : `keys that begin with ${formatName(prefix)}`} at ${client.url}`,
        );
      },
      format(change) {
        const isUpToDateMarker = isRecord(change) && change['upToDate'] === true;
        if (!isUpToDateMarker) {
          pending += `${session.json ? formatChangeJson(change) : formatChange(change)}\n`;
        }
        const cursor = isRecord(change) && (change['cursor'] ?? change['partialCursor']);
        if (typeof cursor !== 'string') return '';
        since = cursor;
        if (isUpToDateMarker && session.json && given !== undefined) {
          pending += `${JSON.stringify({ upToDate: true, cursor: since })}\n`;
        }
        const text = pending;
        pending = '';
        return text;
      },
      isFatal({ code }) {
        // Restart the watch only if it began at the position `start` or `now`. A user who passed an explicit
        // cursor maintains state outside this command. That user needs to see the error in order to rebuild
        // the state.
        if (code !== 'CURSOR_EXPIRED' || since === first || !['start', 'now'].includes(first)) return true;
        since = first;
        if (first === 'now') {
          printDiagnostic('the peer cannot resume this watch: changes were missed; continuing from now');
        } else {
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
  /**
   * The value as JSON text, or the length of a binary value. It is `undefined` for a delete and for a change
   * to a set.
   */
  readonly value: string | number | undefined;
  readonly siblings: number | undefined;
  /** For sets: the member that was added or removed. */
  readonly member: { readonly name: string; readonly added: boolean } | undefined;
  /**
   * A JSON fragment with the `expiresAt` and `tags` fields, starting with a comma. Empty if the change has
   * neither.
   */
  readonly metadata: string;
  readonly version: string;
  readonly timestamp: string;
  readonly cursor: string | undefined;
}

function parseChange(message: unknown): Change {
  if (!isRecord(message)) throw new TypeError('change must be an object');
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

/** Embeds the stored JSON text of the value unchanged, so that numbers keep their precision. */
export function formatChangeJson(message: unknown): string {
  const { bucket, key, version, timestamp, cursor, metadata, ...content } = parseChange(message);
  const cursorField = cursor === undefined ? '' : `,"cursor":${JSON.stringify(cursor)}`;
  const head = `"bucket":${JSON.stringify(bucket)},"key":${JSON.stringify(key)}`;
  return `{${head},${formatContentJson(content)}${metadata},"version":${JSON.stringify(version)},"timestamp":${JSON.stringify(timestamp)}${cursorField}}`;
}

function formatContentJson({
  value,
  siblings,
  member,
}: Pick<Change, 'value' | 'siblings' | 'member'>): string {
  if (member) return `"member":${JSON.stringify(member.name)},"added":${member.added}`;
  if (value === undefined) return '"deleted":true';
  const valueField = typeof value === 'number' ? `"bytes":${value}` : `"value":${value}`;
  return siblings === undefined ? valueField : `${valueField},"siblings":${siblings}`;
}
