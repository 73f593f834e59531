import { readFile } from 'node:fs/promises';
import { buffer } from 'node:stream/consumers';
import { type CommandModule, COMMIT_FLAGS, getArgument, parseCommitFlags, usageError } from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { splitJson, validateAndCompact } from '../../src/model/base/json-text.ts';
import { formatName, print, printDiagnostic } from '../output.ts';
import type { TransactionItem } from '../../src/contract/types/transactions.ts';
import { keepValueText } from '../../src/contract/patch-fields.ts';
import { decodeText } from '../../src/plumbing/decode-text.ts';

export const command: CommandModule = {
  usage: {
    arguments: [['<file>', 'a JSON array of checks and writes, as for POST /txn; - reads it from stdin']],
    options: COMMIT_FLAGS,
    details: `Each item has a "key", an optional "bucket", and one more field: "version" checks the key (null
      means absent), "value" sets it, "patch" sets some of its fields, "deleted": true deletes it, and "incr"
      adds to it. "remove", "min", "max" and "clamp" work as in the commands patch and incr. A transfer is
      [{"bucket":"eu","key":"alice","incr":-5,"min":0}, {"bucket":"us","key":"bob","incr":5}]. The buckets must
      all have a leader, or else be gossip buckets that the peer holds, which take no checks. Prints OK once all writes
      have committed. If checks fail, the command writes nothing, lists their keys and exits with code 4.`,
    examples: ['leader1 txn transfer.json', 'leader1 txn transfer.json --idempotency-key transfer-17'],
  },

  async run(context) {
    const { cliSession } = context;
    // The peer validates the items.
    const items = (await readItems(getArgument(context, 0))) as TransactionItem[];
    const client = await cliSession.connect();
    const { value: result } = await client.call(
      'txn',
      items,
      cliSession.rawOptions({ ...parseCommitFlags(context) }),
    );
    if (cliSession.json) await print(`${JSON.stringify(result)}\n`);
    else if (result.ok) await print('OK\n');
    if (result.ok) return EXIT.done;
    const keys = result.failed.map(({ bucket, key }) => `${formatName(key)} in bucket ${bucket}`);
    printDiagnostic(`nothing was written, because these checks failed: ${keys.join(', ')}`);
    return EXIT.refused;
  },
};

/** Returns the items with their values as JSON text, so that numbers keep their precision. */
async function readItems(file: string): Promise<unknown[]> {
  let json: string;
  try {
    const bytes = await (file === '-' ? buffer(process.stdin) : readFile(file));
    json = validateAndCompact(decodeText(bytes));
  } catch (error) {
    throw usageError('txn', `cannot read the transaction: ${(error as Error).message}`);
  }
  if (!json.startsWith('[')) throw usageError('txn', 'the transaction must be a JSON array');
  return splitJson(json).map((text) => keepValueText(JSON.parse(text), text));
}
