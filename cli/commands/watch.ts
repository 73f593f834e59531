import { printStream } from '../print-stream.ts';
import { getTextOption, type CommandModule } from '../command.ts';
import { printDiagnostic, warnIfPattern, formatName, writeOutput } from '../output.ts';
import { JsonText, renderJson } from '../../src/contract/value-codec.ts';
import type { ItemOf } from '../../src/contract/operations/operation-map.ts';
import { isBinaryText, sizeOfBytes } from '../../src/model/base/stored-value.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [['--since <cursor>', '"start" to print the current values first, or a cursor to resume from']],
    details: `Prints one line for each change at any peer: "set <key> <value as JSON>" or "delete <key>", and
      for sets "add <key> <member>" or "remove <key> <member>". For siblings, prints the greatest value and
      the number of others: "set <key> <value> (+1)". With --json, changes include a cursor for any peer.
      Resumes after a lost connection. If it cannot, as after a restore, --since start prints "reset" and all
      values again, --since <cursor> fails with CURSOR_EXPIRED, and a plain watch warns and continues from
      now.`,
    examples: ['config1 watch', 'config1 watch user: --json', 'config1 watch --since start'],
  },

  async run(context) {
    const { cliSession } = context;
    const [prefix = ''] = context.arguments;
    warnIfPattern(prefix);
    const sinceOption = getTextOption(context, 'since');
    const since = sinceOption ?? 'now';
    let hasProgressed = false;
    await printStream<'watch'>(cliSession, {
      open: (invoker) => invoker.stream('watch', [], cliSession.eventOptions({ prefix, since })),
      activity: prefix === '' ? 'watching all keys' : `watching keys that begin with ${formatName(prefix)}`,
      format(change) {
        hasProgressed = true;
        if (!change.upToDate) return `${cliSession.json ? formatChangeJson(change) : formatChange(change)}\n`;
        const showsUpToDateMarker = cliSession.json && sinceOption !== undefined;
        return showsUpToDateMarker ? `${JSON.stringify({ upToDate: true, cursor: change.cursor })}\n` : '';
      },
      recover(error) {
        if (error.code !== 'CURSOR_EXPIRED') throw error;
        // A restart from the same position would fail again.
        if (!hasProgressed) throw error;
        // Restart the watch only if it began at the position `start` or `now`. A user who passed an explicit
        // cursor maintains state outside this command. That user needs to see the error in order to rebuild
        // the state.
        if (since !== 'start' && since !== 'now') throw error;
        hasProgressed = false;
        if (since === 'now') {
          printDiagnostic('the peer cannot resume this watch: changes were missed; continuing from now');
        } else {
          printDiagnostic('the peer cannot resume this watch: printing all values again');
          writeOutput(cliSession.json ? '{"reset":true}\n' : 'reset\n');
        }
      },
    });
    return undefined;
  },
};

type Change = Exclude<ItemOf<'watch', 'stored'>, { upToDate: true }>;

export function formatChange(change: Change): string {
  const key = formatName(change.key);
  if (change.member !== undefined) {
    return `${change.added ? 'add' : 'remove'} ${key} ${formatName(change.member)}`;
  }
  if (change.deleted) return `delete ${key}`;
  const { value, siblings } = change;
  const shown = isBinaryText(value) ? `(${sizeOfBytes(value)} bytes)` : value;
  const others = siblings === undefined ? '' : ` (+${siblings - 1})`;
  return `set ${key} ${shown}${others}`;
}

/** Embeds the stored JSON text of the value unchanged, so that numbers keep their precision. */
export function formatChangeJson(change: Change): string {
  const { bucket, key, version, timestamp, writtenAt, cursor } = change;
  return renderJson({ bucket, key, ...toContentFields(change), version, timestamp, writtenAt, cursor });
}

function toContentFields(change: Change): object {
  if (change.member !== undefined) return { member: change.member, added: change.added };
  if (change.deleted) return { deleted: true };
  const { value, siblings, expiresAt, tags } = change;
  const content = isBinaryText(value) ? { bytes: sizeOfBytes(value) } : { value: new JsonText(value) };
  return { ...content, siblings, expiresAt, tags };
}
