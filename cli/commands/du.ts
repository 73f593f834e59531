import type { ClusterInvoker } from '../../src/client/cluster/cluster-invoker.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { formatList, formatNumber, formatShare, formatSize, pluralize } from '../../src/reporting/format.ts';
import {
  DEFAULT_GROUPING,
  estimateKeys,
  measureSpace,
  type SpaceReport,
} from '../../src/reporting/space/measure-space.ts';
import type { Grouping, Usage } from '../../src/reporting/space/prefix-sums.ts';
import { type CommandContext, type CommandModule, getTextOption, parseInteger } from '../command.ts';
import { getExitCode } from '../exit-codes.ts';
import { formatTable } from '../format/table.ts';
import { requireBucket } from '../import-export/list-buckets.ts';
import { TransferProgress } from '../import-export/progress.ts';
import { formatError, formatName, printDiagnostic, printResult, warnIfPattern } from '../output.ts';

const MAX_PREFIX_DEPTH = 64;
const MAX_TOP = 1000;

export const command: CommandModule = {
  usage: {
    arguments: [['[prefix]', 'only keys with this prefix']],
    options: [
      [
        '--top <count>',
        `how many prefixes of each bucket, and how many keys, to list (default: ${DEFAULT_GROUPING.top})`,
      ],
      [
        '--depth <levels>',
        `how many levels of prefixes to sum; 0 lists none (default: ${DEFAULT_GROUPING.depth})`,
      ],
      [
        '--separators <characters>',
        `each of these characters ends a prefix (default: ${DEFAULT_GROUPING.separators})`,
      ],
    ],
    details: `Measures all buckets of the cluster, or --bucket. Each key counts once, with its current values
      but without metadata. A nested prefix with less than 1% of the bytes is omitted. With a restricted
      token, the sums cover the keys that it may read. If a bucket cannot be read, the command prints the
      others and fails.`,
    examples: [
      'config1 du',
      'config1 du user: --bucket default --top 30',
      'config1 du --separators _. --depth 1 --json',
    ],
  },

  async run(context) {
    const { cliSession } = context;
    const grouping = parseGrouping(context);
    const { bucket } = cliSession.options;
    const report = await cliSession.withInvoker((invoker) => measure(invoker, bucket, grouping));
    const [failure] = report.failed;
    if (report.buckets.length === 0 && !failure) {
      throw new RumeurError('FORBIDDEN', 'the token may not read any of the requested keys', {
        hint: `list its grants with: ${cliSession.command} whoami`,
      });
    }
    await printResult(cliSession, report, () => formatSums(report) + formatLargestKeys(report));
    if (report.keys === 0) warnIfPattern(grouping.prefix);
    printOmissions(report);
    return failure && getExitCode(failure.code);
  },
};

function parseGrouping(context: CommandContext): Grouping {
  const { top = `${DEFAULT_GROUPING.top}`, depth = `${DEFAULT_GROUPING.depth}` } = context.options;
  return {
    prefix: context.arguments[0] ?? '',
    separators: getTextOption(context, 'separators') ?? DEFAULT_GROUPING.separators,
    depth: parseInteger('du', '--depth', depth, 0, MAX_PREFIX_DEPTH),
    top: parseInteger('du', '--top', top, 1, MAX_TOP),
  };
}

async function measure(
  invoker: ClusterInvoker,
  bucket: string | undefined,
  grouping: Grouping,
): Promise<SpaceReport> {
  const { value: listing } = await invoker.call('buckets', [], {});
  const all = new Map(Object.entries(listing));
  const buckets = bucket === undefined ? all : new Map([[bucket, requireBucket(all, bucket)]]);
  const progress = new TransferProgress({ label: 'du', total: estimateKeys(buckets, grouping.prefix) });
  try {
    return await measureSpace({
      ...grouping,
      buckets,
      request: (name, args, options) => invoker.call(name, args, options),
      onProgress: (keys) => progress.update(keys, keys),
    });
  } finally {
    progress.end();
  }
}

/** The names are in the last column, so that a long one does not displace the numbers. */
function formatSums(report: SpaceReport): string {
  const toRow = ({ bytes, keys }: Usage, name: string): string[] => [
    formatSize(bytes),
    formatShare(bytes, report.bytes),
    formatNumber(keys),
    name,
  ];
  const rows: string[][] = [];
  for (const usage of report.buckets) {
    rows.push(toRow(usage, usage.bucket));
    for (const row of usage.prefixes) {
      const indent = '  '.repeat(row.level + 1);
      rows.push(toRow(row, indent + formatName(row.prefix)));
    }
    if (usage.prefixes.length > 0 && usage.other.keys > 0) rows.push(toRow(usage.other, '  (other keys)'));
  }
  if (report.buckets.length > 1) rows.push(toRow(report, '(total)'));
  return formatTable(['size', 'share', 'keys', 'bucket and prefix'], rows);
}

function formatLargestKeys({ largestKeys }: SpaceReport): string {
  if (largestKeys.length === 0) return '';
  const rows = largestKeys.map(({ bytes, bucket, key, members }) => {
    const note = members === undefined ? '' : ` (${pluralize(members, 'member')})`;
    return [formatSize(bytes), bucket, { styled: formatName(key) + note }];
  });
  return `\n${formatTable(['size', 'bucket', 'largest keys'], rows)}`;
}

function printOmissions({ buckets, failed }: SpaceReport): void {
  const names = buckets.filter(({ restricted }) => restricted).map(({ bucket }) => bucket);
  if (names.length > 0) {
    printDiagnostic(`the sums of ${formatList(names)} cover only the keys that the token may read`);
  }
  for (const { bucket, code, message } of failed) {
    printDiagnostic(formatError(new RumeurError(code, `the sums lack the bucket ${bucket}: ${message}`)));
  }
}
