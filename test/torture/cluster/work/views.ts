/** Live views of the keys that the cached clients write. They use other clients, so they invalidate no cache. */
import type { LiveView } from '../../../../src/index.ts';
import { Choices } from '../choices.ts';
import { formatValue } from '../format-value.ts';
import { findDifferences } from '../model.ts';
import { describeError } from '../recorder.ts';
import type { Deployment, LiveBucket } from '../testbed/deployment.ts';
import { BATCH_KEYS, CACHED_POLICIES, CACHED_PREFIX } from './caches.ts';
import type { ClusterContents, ClusterWorkload } from './workload.ts';

interface NamedView {
  readonly name: string;
  readonly bucket: LiveBucket;
  readonly view: LiveView<unknown>;
}

function checkSnapshot({ recorder, plan }: Deployment, { name, bucket, view }: NamedView): void {
  if (bucket.isDeleted) return;
  const { entries, status, error } = view.getSnapshot();
  const text = `${name} is ${status} with ${entries.map(({ key, value }) => `${key} ${formatValue(value)}`).join()}`;
  recorder.log(error ? `${text} after ${describeError(error)}` : text);
  if (status === 'live') recorder.use(['view']);
  if (status === 'failed' && recorder.isHealthy) {
    recorder.failWithError(`stream ended in a healthy cluster: ${name} ${describeError(error)}`);
  }
  const keys = entries.map(({ key }) => key);
  if (keys.join() !== [...new Set(keys)].sort().join()) recorder.fail(`unsorted view: ${text}`);
  const values = BATCH_KEYS.map((key) => entries.find((entry) => entry.key === key)?.value);
  // This action clears and restores the keys without a batch.
  const hasRestored = plan.steps.slice(0, recorder.steps).some(({ action }) => action === 'restore');
  if (hasRestored && values.includes(undefined)) return;
  if (values[0] !== values[1]) recorder.fail(`half a batch: ${text}`);
}

function openView(deployment: Deployment, bucket: LiveBucket, choose: Choices): NamedView {
  const { library } = deployment.clients;
  // Each interface is equally likely, however many clients it has.
  const kind = choose.one([...new Set(library.map((each) => each.kind))]);
  const client = choose.one(library.filter((each) => each.kind === kind));
  const view = client.db.view({ bucket: bucket.name, prefix: CACHED_PREFIX });
  const named = { name: `view ${client.name} ${bucket.name}`, bucket, view };
  view.subscribe(() => checkSnapshot(deployment, named));
  return named;
}

function compareView({ name, bucket, view }: NamedView, contents: ClusterContents): string[] {
  const { entries, status } = view.getSnapshot();
  if (status !== 'live') return [`no recovery of a view: ${name} is ${status}`];
  const copy = new Map(entries.map(({ key, value }) => [key, formatValue(value)]));
  const expected = [...(contents.get(bucket.name) ?? [])].filter(([key]) => key.startsWith(CACHED_PREFIX));
  return findDifferences(copy, new Map(expected)).map((text) => `wrong view: ${name} ${text}`);
}

/** Keeps one view on each cached bucket. A checkpoint replaces a view that has ended, as it does with its client. */
export function createViewWorkload(deployment: Deployment): ClusterWorkload {
  const views = new Map<LiveBucket, NamedView>();
  const ownChoices = new Choices(deployment.plan.seed);
  return {
    ownChoices,
    findViolations(contents) {
      for (const [bucket, { view }] of views) {
        if (bucket.isDeleted) view.close();
        if (['closed', 'failed'].includes(view.getSnapshot().status)) views.delete(bucket);
      }
      for (const bucket of deployment.listBuckets(CACHED_POLICIES)) {
        if (!views.has(bucket)) views.set(bucket, openView(deployment, bucket, ownChoices));
      }
      return [...views.values()].flatMap((view) => compareView(view, contents));
    },
    stop() {
      for (const { view } of views.values()) view.close();
      return Promise.resolve();
    },
  };
}
