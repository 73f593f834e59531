import { RumeurError } from '../../src/model/base/errors.js';
import type { Connection } from '../../src/client/connection.js';
import { CONSISTENCY, getArgument, type CommandModule } from '../command.js';
import { printDiagnostic, print } from '../output.js';
import type { CliSession } from '../session.js';
import { formatValue } from '../value-text.js';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [['--siblings'], CONSISTENCY],
    details: `Strings are printed bare, bytes as they are, everything else as JSON exactly as stored; with --json
strings as JSON too, and of bytes their number. A missing key is a message on stderr and exit code 1. With --siblings one value a line, as
JSON, and last a line context <text>, which set --context takes; with --json one document.`,
    examples: [
      'config1 get Ville',
      'config1 get compte --json',
      '--url localhost:3002 get Ville',
      'config1 get panier --siblings --bucket carts',
    ],
  },

  async run(context) {
    const { session } = context;
    const key = getArgument(context, 0);
    const client = await session.connect();
    if (context.options['siblings'] === true) return printSiblings(client, key, session);
    const { value, found } = await client.call('get', key, session.rawOptions());
    if (value instanceof Uint8Array) return printBytes(value, session.json);
    if (found === false || typeof value !== 'string') {
      throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`);
    }
    await print(`${session.json ? value : formatValue(value)}\n`);
    return undefined;
  },
};

/** A terminal would take them for commands. */
async function printBytes(bytes: Uint8Array, json: boolean): Promise<undefined> {
  if (json) await print(`{"bytes":${bytes.length}}\n`);
  else if (process.stdout.isTTY) printDiagnostic(`${bytes.length} bytes, which are no text: add > <file>`);
  else await print(bytes);
  return undefined;
}

const formatSibling = (value: unknown): string =>
  value instanceof Uint8Array ? `{"bytes":${value.length}}` : String(value);

/** @throws RumeurError `NOT_FOUND` for a key without values */
async function printSiblings(client: Connection, key: string, session: CliSession): Promise<undefined> {
  const { value, context } = await client.call('get', key, session.rawOptions({ siblings: true }));
  const values = Array.isArray(value) ? value.map(formatSibling) : [];
  if (session.json) {
    await print(`{"values":[${values.join(',')}],"context":${JSON.stringify(context ?? null)}}\n`);
  } else {
    const lines = values.map((text) => `${text}\n`).join('');
    await print(values.length === 0 ? '' : `${lines}context ${String(context)}\n`);
  }
  if (values.length === 0) throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`);
  return undefined;
}
