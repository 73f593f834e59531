import { buffer } from 'node:stream/consumers';
import { checkKey, encodeRaw } from '../../src/contract/key-value-validation.ts';
import { validateAndCompact } from '../../src/model/base/json-text.ts';
import {
  type CommandModule,
  COMMIT_FLAGS,
  getArgument,
  IF_VERSION,
  parseCommitFlags,
  parseConditionOptions,
  usageError,
} from '../command.ts';
import { printResult } from '../output.ts';
import { decodeText } from '../../src/plumbing/decode-text.ts';

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<key>', 'a key whose value is an object'],
      ['[fields]', 'a JSON object with the top-level fields to set; - reads it from stdin'],
    ],
    options: [
      ['--remove <field>', 'remove this field; may be repeated', 'repeated'],
      ...COMMIT_FLAGS,
      IF_VERSION,
    ],
    details: `The other fields, the TTL and the tags stay. null is stored as null. Exits with code 1 if the key does
      not exist. The bucket must have the policy record, lww or leader.`,
    examples: [`config1 patch account '{"balance": 20}'`, 'config1 patch account --remove note'],
  },

  async run(context) {
    const { cliSession } = context;
    const key = getArgument(context, 0);
    const input = context.arguments[1];
    const remove = (context.options['remove'] ?? []) as string[];
    if (input === undefined && remove.length === 0) {
      throw usageError('patch', 'pass fields to set, or --remove');
    }
    const fields = await readFields(input ?? '{}');
    const { limits } = await cliSession.target();
    checkKey(key);
    // Throws if the fields exceed the limits.
    encodeRaw(fields, limits);
    const options = { remove, ...parseConditionOptions(context), ...parseCommitFlags(context) };
    const { value } = await cliSession.callIdempotent('patch', [key, fields], cliSession.rawOptions(options));
    await printResult(cliSession, value, 'OK\n');
    return undefined;
  },
};

async function readFields(input: string): Promise<string> {
  try {
    if (input !== '-') return validateAndCompact(input);
    const bytes = await buffer(process.stdin);
    return validateAndCompact(decodeText(bytes));
  } catch (error) {
    const example = `quote them for the shell, as in '{"a": 1}'`;
    throw usageError('patch', `the fields are not JSON (${(error as Error).message}); ${example}`);
  }
}
