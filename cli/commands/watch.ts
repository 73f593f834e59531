import { printStream } from '../print-stream.js';
import { getTextOption, type CommandModule } from '../command.js';
import { printDiagnostic, warnIfPattern, formatName, writeOutput } from '../output.js';
import { JsonText, renderJson } from '../../src/contract/value-codec.js';
import type { ItemOf } from '../../src/contract/operations/operation-map.js';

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
    const { cliSession } = context;
    const [prefix = ''] = context.arguments;
    warnIfPattern(prefix);
    const sinceOption = getTextOption(context, 'since');
    const initialSince = sinceOption ?? 'now';
    let since = initialSince;
    // Buffer each change until the peer sends a cursor that points past that change. After a reconnect, the
    // watch resumes from the last cursor received, and the peer resends all later changes. Without the
    // buffer, those changes would be printed twice.
    let pending = '';
    await printStream<'watch'>(cliSession, {
      event: 'change',
      reconnectNote: 'resuming the watch',
      async subscribe(client) {
        pending = '';
        await client.call('watch', cliSession.rawOptions({ prefix, since }));
        const subject = prefix === '' ? 'all keys' : `keys that begin with ${formatName(prefix)}`;
        printDiagnostic(`watching ${subject} at ${client.url}`);
      },
      format(change) {
        if (!change.upToDate) {
          pending += `${cliSession.json ? formatChangeJson(change) : formatChange(change)}\n`;
        }
        const cursor = change.cursor ?? change.partialCursor;
        if (cursor === undefined) return '';
        since = cursor;
        const showsUpToDateMarker = cliSession.json && sinceOption !== undefined;
        if (change.upToDate && showsUpToDateMarker) {
          pending += `${JSON.stringify({ upToDate: true, cursor: since })}\n`;
        }
        const text = pending;
        pending = '';
        return text;
      },
      isFatal({ code }) {
        if (code !== 'CURSOR_EXPIRED') return true;
        // A restart from the same position would fail again.
        if (since === initialSince) return true;
        // Restart the watch only if it began at the position `start` or `now`. A user who passed an explicit
        // cursor maintains state outside this command. That user needs to see the error in order to rebuild
        // the state.
        if (initialSince !== 'start' && initialSince !== 'now') return true;
        // After this returns false, `subscribe` runs again and starts from this position.
        since = initialSince;
        if (initialSince === 'now') {
          printDiagnostic('the peer cannot resume this watch: changes were missed; continuing from now');
        } else {
          printDiagnostic('the peer cannot resume this watch: printing all values again');
          writeOutput(cliSession.json ? '{"reset":true}\n' : 'reset\n');
        }
        return false;
      },
    });
    return undefined;
  },
};

type Change = Exclude<ItemOf<'watch', 'raw'>, { upToDate: true }>;

export function formatChange(change: Change): string {
  const key = formatName(change.key);
  if (change.member !== undefined) {
    return `${change.added ? 'add' : 'remove'} ${key} ${formatName(change.member)}`;
  }
  if (change.deleted) return `delete ${key}`;
  const { value, siblings } = change;
  const shown = value instanceof Uint8Array ? `(${value.length} bytes)` : value;
  const others = siblings === undefined ? '' : ` (+${siblings - 1})`;
  return `set ${key} ${shown}${others}`;
}

/** Embeds the stored JSON text of the value unchanged, so that numbers keep their precision. */
export function formatChangeJson(change: Change): string {
  const { bucket, key, version, timestamp, cursor } = change;
  return renderJson({ bucket, key, ...toContentFields(change), version, timestamp, cursor });
}

function toContentFields(change: Change): object {
  if (change.member !== undefined) return { member: change.member, added: change.added };
  if (change.deleted) return { deleted: true };
  const { value, siblings, expiresAt, tags } = change;
  const content = value instanceof Uint8Array ? { bytes: value.length } : { value: new JsonText(value) };
  return { ...content, siblings, expiresAt, tags };
}
