import { RumeurError } from '../../src/model/base/errors.ts';
import type { Connection } from '../../src/client/connection.ts';
import { CONSISTENCY, getArgument, type CommandModule } from '../command.ts';
import { printDiagnostic, print, printValue } from '../output.ts';
import type { CliSession } from '../cli-session.ts';
import { formatValue } from '../value-text.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<key>', 'the key']],
    options: [['--siblings'], CONSISTENCY],
    details: `Prints strings without quotes, bytes unchanged, and other values as JSON, exactly as stored.
      With --json, prints strings as JSON and bytes as their length. If the key does not exist, prints a
      message on stderr and exits with code 1. With --siblings, prints one JSON value per line, then "context
      <text>" for use with set --context. With both options, prints one JSON document.`,
    examples: [
      'config1 get city',
      'config1 get account --json',
      '--url localhost:3002 get city',
      'policies get cart --siblings --bucket carts',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const client = await cliSession.connect();
    if (context.options['siblings'] === true) return printSiblings(client, key, cliSession);
    const { value, found } = await client.call('get', key, cliSession.rawOptions());
    if (value instanceof Uint8Array) return printBytes(value, cliSession.json);
    if (!found) {
      throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`);
    }
    await printValue(`${cliSession.json ? value : formatValue(value)}\n`);
    return undefined;
  },
};

/**
 * Prints a binary value, unless stdout is a terminal, which could interpret the bytes as control sequences.
 */
async function printBytes(bytes: Uint8Array, json: boolean): Promise<undefined> {
  if (json) {
    await print(`{"bytes":${bytes.length}}\n`);
  } else if (process.stdout.isTTY) {
    printDiagnostic(`the value is binary (${bytes.length} bytes): redirect the output with > <file>`);
  } else {
    await print(bytes);
  }
  return undefined;
}

const formatSibling = (value: unknown): string =>
  value instanceof Uint8Array ? `{"bytes":${value.length}}` : String(value);

/** @throws RumeurError `NOT_FOUND` for a key without values */
async function printSiblings(client: Connection, key: string, cliSession: CliSession): Promise<undefined> {
  const { value, context } = await client.call('get', key, { ...cliSession.rawOptions(), siblings: true });
  const values = value.map(formatSibling);
  if (cliSession.json) {
    await print(`{"values":[${values.join(',')}],"context":${JSON.stringify(context)}}\n`);
  } else if (values.length > 0) {
    await print(`${values.join('\n')}\ncontext ${String(context)}\n`);
  }
  if (values.length === 0) throw new RumeurError('NOT_FOUND', `no such key: ${JSON.stringify(key)}`);
  return undefined;
}
