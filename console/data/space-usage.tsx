import type { ComponentChildren, VNode } from 'preact';
import { useState } from 'preact/hooks';
import { escapeKey, formatNumber, formatShare, formatSize, pluralize } from '../../src/reporting/format.ts';
import type * as Space from '../../src/reporting/space/measure-space.ts';
import type { Usage } from '../../src/reporting/space/prefix-sums.ts';
import type { ConsoleClient } from '../base/client.ts';
import { usePoll } from '../base/hooks.ts';
import { href } from '../base/route.ts';
import { ErrorMessage } from '../base/use-action.tsx';

interface SpaceProps {
  readonly client: ConsoleClient;
  /** Empty for all buckets. */
  readonly bucket: string;
  readonly prefix: string;
}

interface Progress {
  readonly keys: number;
  readonly total?: number | undefined;
}

async function measure(
  { client, bucket, prefix }: SpaceProps,
  signal: AbortSignal,
  onProgress: (progress: Progress) => void,
): Promise<Space.SpaceReport> {
  onProgress({ keys: 0 });
  // The summing has its own bundle, so that the other pages do not load it.
  const bundle = new URL('measure-space.js', import.meta.url);
  const { DEFAULT_GROUPING, estimateKeys, measureSpace } = (await import(bundle.href)) as typeof Space;
  const listing = await client.call('buckets', []);
  const buckets = new Map(Object.entries(listing).filter(([name]) => bucket === '' || name === bucket));
  const total = estimateKeys(buckets, prefix);
  return measureSpace({
    ...DEFAULT_GROUPING,
    prefix,
    buckets,
    request: (name, args, options) => {
      signal.throwIfAborted();
      return client.request(name, args, options);
    },
    onProgress: (keys) => onProgress({ keys, total }),
  });
}

/**
 * Draws the report of `du`. The scan visits every key, so it runs only on request, and ends when the user leaves.
 * The parent must give the component a new `key` when its props change.
 */
export function SpaceUsage(props: SpaceProps): VNode {
  const { bucket, prefix } = props;
  const [progress, setProgress] = useState<Progress | undefined>({ keys: 0 });
  const load = (signal: AbortSignal): Promise<Space.SpaceReport> =>
    measure(props, signal, setProgress).finally(() => setProgress(undefined));
  const { value: report, error, refresh } = usePoll(load, Infinity, []);
  if (progress) {
    return (
      <label class="space">
        Measuring: {pluralize(progress.keys, 'key')} so far
        {progress.total ? <progress value={progress.keys} max={progress.total} /> : <progress />}
      </label>
    );
  }
  return (
    <section class="space" aria-label="Space usage">
      <p class="actions">
        <button class="btn" onClick={refresh}>
          Measure again
        </button>
        {bucket !== '' && (
          <a class="btn" href={href(['data', bucket], { prefix })}>
            Show keys
          </a>
        )}
      </p>
      <ErrorMessage error={error} />
      {report && !error && <Report report={report} prefix={prefix} />}
    </section>
  );
}

const Report = ({
  report,
  prefix,
}: {
  readonly report: Space.SpaceReport;
  readonly prefix: string;
}): VNode => (
  <>
    <p role="status">
      <b>
        {formatSize(report.bytes)} in {pluralize(report.keys, 'key')}
        {prefix !== '' && ` with the prefix ${escapeKey(prefix)}`}.
      </b>{' '}
      <span class="soft">
        Each key counts once, with its current values. The disk also holds metadata and old writes.
      </span>
    </p>
    {report.failed.map(({ bucket, code, message }) => (
      <p key={bucket} class="problem" role="alert">
        The sums lack the bucket {bucket}: {message} <code>{code}</code>
      </p>
    ))}
    <table>
      <thead>
        <tr>
          <th>Bucket and prefix</th>
          <th>Keys</th>
          <th>Size</th>
        </tr>
      </thead>
      {report.buckets.map((usage) => (
        <BucketRows key={usage.bucket} usage={usage} total={report.bytes} />
      ))}
    </table>
    {report.largestKeys.length > 0 && <LargestKeys keys={report.largestKeys} />}
  </>
);

const BucketRows = ({
  usage,
  total,
}: {
  readonly usage: Space.BucketUsage;
  readonly total: number;
}): VNode => (
  <tbody>
    <UsageRow usage={usage} total={total} level={0}>
      <a href={href(['data', usage.bucket], { view: 'space' })}>
        <b>{usage.bucket}</b>
      </a>
    </UsageRow>
    {usage.prefixes.map((row) => (
      <UsageRow key={row.prefix} usage={row} total={total} level={row.level + 1}>
        <a class="code" href={href(['data', usage.bucket], { view: 'space', prefix: row.prefix })}>
          {escapeKey(row.prefix)}
        </a>
      </UsageRow>
    ))}
    {usage.prefixes.length > 0 && usage.other.keys > 0 && (
      <UsageRow usage={usage.other} total={total} level={1}>
        <span class="soft">Other keys</span>
      </UsageRow>
    )}
  </tbody>
);

interface RowProps {
  readonly usage: Usage;
  /** The bytes of a full bar. */
  readonly total: number;
  readonly level: number;
  readonly children: ComponentChildren;
}

function UsageRow({ usage, total, level, children }: RowProps): VNode {
  const share = formatShare(usage.bytes, total);
  return (
    <tr>
      <td class="share" title={share} style={{ '--level': level, '--share': share }}>
        {children}
      </td>
      <td class="soft">{formatNumber(usage.keys)}</td>
      <td>{formatSize(usage.bytes)}</td>
    </tr>
  );
}

const LargestKeys = ({ keys }: { readonly keys: readonly Space.LargeKey[] }): VNode => (
  <table>
    <thead>
      <tr>
        <th>Largest keys</th>
        <th>Size</th>
      </tr>
    </thead>
    <tbody>
      {keys.map(({ bucket, key, bytes, members }) => (
        <tr key={`${bucket}/${key}`}>
          <td>
            <a class="code" href={href(['data', bucket, key])}>
              {escapeKey(key)}
            </a>{' '}
            <small>
              in {bucket}
              {members !== undefined && `, ${pluralize(members, 'member')}`}
            </small>
          </td>
          <td>{formatSize(bytes)}</td>
        </tr>
      ))}
    </tbody>
  </table>
);
