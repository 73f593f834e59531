import { POLICIES } from '../../src/model/policies/policy.ts';
import type { Connection } from '../../src/client/connection.ts';
import { toQualifiedName } from '../../src/model/placement/stored-names.ts';
import { POLICY_DESCRIPTIONS } from '../../src/reporting/policy-descriptions.ts';
import {
  type CommandContext,
  type CommandModule,
  getArgument,
  parseTtlOption,
  usageError,
} from '../command.ts';
import { EXIT } from '../exit-codes.ts';
import { formatBucketDetails, formatDeletePlan, formatWarning } from '../format/placement.ts';
import { printResult, printDiagnostic } from '../output.ts';

/**
 * The options of each action. `update` passes `policy` and `shards` on, so that the peer explains its
 * refusal.
 */
const OPTIONS = new Map([
  ['create', ['policy', 'on', 'shards', 'replicas', 'ttl', 'voters', 'forward']],
  ['show', []],
  ['update', ['policy', 'on', 'everywhere', 'shards', 'replicas', 'ttl', 'recover', 'force']],
  ['delete', ['acceptDataLoss', 'force']],
]);
const ALL_OPTIONS = [...new Set([...OPTIONS.values()].flat())];
const NUMERIC_OPTIONS = ['shards', 'replicas', 'voters'];

const POLICY_HELP = POLICIES.map((policy) => {
  const { name, sentence } = POLICY_DESCRIPTIONS[policy];
  const isRenamed = name.toLowerCase() !== policy;
  return isRenamed ? `- ${policy}: ${name}. ${sentence}` : `- ${policy}: ${sentence}`;
}).join('\n');

export const command: CommandModule = {
  usage: {
    arguments: [
      ['<action>', 'create, show, update or delete'],
      ['<name>', "the bucket's name; <name>@<id> selects one of several definitions"],
    ],
    options: [
      ['--policy <policy>', `create: how concurrent writes resolve (default: lww)\n${POLICY_HELP}`],
      [
        '--on <selector>',
        'create, update: place the bucket on the peers with this label, such as shop=lyon; may be repeated (default: every peer)',
        'repeated',
      ],
      ['--everywhere', 'update: remove all selectors'],
      ['--shards <count>', 'create: spread the keys over 1 to 256 shards; not for a leader bucket'],
      ['--replicas <count>', 'create, update: how many peers hold each shard (default: 2)'],
      [
        '--ttl <time>',
        'create, update: the TTL of the later writes that name none, such as 90d; never removes it',
      ],
      ['--voters <count>', 'create: the number of voters of a leader bucket (default: 3)'],
      ['--no-forward', 'create: followers of a leader bucket reject writes instead of forwarding them'],
      ['--recover', 'update: start an empty copy of a bucket or shard whose holders were all evicted'],
      ['--accept-data-loss', 'delete: perform the deletion'],
      [
        '--force',
        'delete: do not wait for the transactions of a leader bucket, which may leave half of one. update --recover: confirm that the unreachable in-memory peers have stopped',
      ],
    ],
    choices: { '<action>': ['create', 'show', 'update', 'delete'], '--policy': POLICIES },
    details: `Changes apply to the whole cluster. The policy and the number of shards are permanent. update
      replaces the list of selectors, and the data then moves in the background. show lists the holders and
      the problems of a bucket. delete alone prints what would be lost, changes nothing and exits with code 4.
      Warnings go to stderr.`,
    examples: [
      'config1 bucket create visits --policy counter',
      'config1 bucket create orders-lyon --on shop=lyon --on role=hq',
      'config1 bucket create events --shards 16 --replicas 2',
      'config1 bucket create sessions --ttl 12h',
      'config1 bucket show events',
      'config1 bucket update events --replicas 3',
      'config1 bucket delete visits --accept-data-loss',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const action = getArgument(context, 0);
    const name = getArgument(context, 1);
    if (!isAction(action)) {
      throw usageError('bucket', 'expected create, show, update or delete, followed by a name');
    }
    const options = parseOptions(context, action);
    const client = await cliSession.connect();
    if (action === 'delete') return deleteBucket(context, client, name);
    const { value: details } = await client.call(`${action}Bucket`, name, options);
    const formatText = (): string => (action === 'show' ? formatBucketDetails(details) : 'OK\n');
    await printResult(cliSession, details, formatText);
    if (!cliSession.json) {
      for (const warning of details.warnings) printDiagnostic(formatWarning(warning));
    }
    return undefined;
  },
};

const isAction = (word: string): word is 'create' | 'show' | 'update' | 'delete' => OPTIONS.has(word);

/**
 * Rejects the options of other actions. If `delete --on shop=lyon` ignored `--on`, it would delete every
 * copy.
 */
function parseOptions(context: CommandContext, action: string): Record<string, unknown> {
  const { options } = context;
  const allowed = OPTIONS.get(action) ?? [];
  const specified = ALL_OPTIONS.filter((name) => {
    // The parser sets `forward` to true unless `--no-forward` is specified.
    if (name === 'forward') return options[name] === false;
    return options[name] !== undefined;
  });
  const misplaced = specified.find((name) => !allowed.includes(name));
  if (misplaced !== undefined) {
    const kebabCase = misplaced.replace(/[A-Z]/g, '-$&').toLowerCase();
    const flag = misplaced === 'forward' ? 'no-forward' : kebabCase;
    throw usageError('bucket', `--${flag} does not apply to bucket ${action}`);
  }
  const parse = (name: string, value: unknown): unknown => {
    if (!NUMERIC_OPTIONS.includes(name)) return value;
    const isDigits = /^\d{1,9}$/.test(String(value));
    return isDigits ? Number(value) : value;
  };
  const settings = specified
    .filter((name) => name !== 'ttl')
    .map((name) => [name, parse(name, options[name])] as const);
  return { ...Object.fromEntries(settings), ...parseTtlOption(context) };
}

async function deleteBucket(
  { cliSession, options }: CommandContext,
  client: Connection,
  name: string,
): Promise<number | undefined> {
  const force = options['force'] === true;
  if (options['acceptDataLoss'] !== true) {
    // The dry run throws if the peer would refuse the deletion.
    await client.call('deleteBucket', name, { dryRun: true, force });
    const { value: details } = await client.call('showBucket', name, {});
    await printResult(cliSession, details, () => formatDeletePlan(name, details));
    return EXIT.refused;
  }
  const { value: deleted } = await client.call('deleteBucket', name, { force });
  await printResult(cliSession, deleted, `deleted ${toQualifiedName(deleted)}\n`);
  return undefined;
}
