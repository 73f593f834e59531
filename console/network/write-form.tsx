import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { DemoPeer, WriteId } from '../../src/contract/schemas/diagnostics.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { isJson } from '../../src/model/base/is-json.ts';
import { isConnectorsBucket } from '../../src/model/placement/stored-names.ts';
import { listOwnBuckets } from '../../src/reporting/health/bucket-checks.ts';
import { getNamesById } from '../../src/reporting/health/peer-conditions.ts';
import { ConsoleClient } from '../base/client.ts';
import { href, type PageProps } from '../base/route.ts';
import { ErrorMessage, NotAllowed, useAction } from '../base/use-action.tsx';
import { Form, VERBATIM } from '../data/form.tsx';

interface Props extends PageProps {
  readonly onWritten: (write: WriteId) => void;
}

/**
 * The form for writing a value. Outside a demo, it starts empty and can only create new keys. Existing keys
 * must be edited on the data page, which shows the value being replaced.
 */
export function WriteForm(props: Props): VNode {
  const { clusterStatus, client, permissions, onWritten } = props;
  const { demo } = clusterStatus;
  const action = useAction('A write');
  const [lastWrite, setLastWrite] = useState({ bucket: '', key: '' });
  const buckets = [...listOwnBuckets(clusterStatus)]
    .filter(([name, { policy }]) => policy !== 'counter' && policy !== 'set' && !isConnectorsBucket(name))
    .map(([name]) => name)
    .filter((name) => permissions.mayWrite(name));
  const write = async (fields: Partial<Record<string, string>>): Promise<void> => {
    const { key = '', value = '', bucket = 'default', peer } = fields;
    setLastWrite({ bucket, key });
    const text = isJson(value) ? value.trim() : JSON.stringify(value);
    const onlyIfAbsent = demo ? {} : { ifVersion: null };
    const target = demo?.peers.find(({ name }) => name === peer);
    const writer = target ? getRunningClient(target) : client;
    const { version } = await writer.call('set', [key, text], { bucket, ...onlyIfAbsent });
    const isSharded = typeof clusterStatus.placement?.[bucket]?.shards === 'number';
    const explanation = isSharded ? await client.call('explain', [key], { bucket }) : undefined;
    const shard = explanation?.shard;
    onWritten({ bucket, version, ...(shard !== undefined && { shard }) });
  };
  if (buckets.length === 0) return <NotAllowed to="write" />;
  return (
    <Form id="write" class="compose" onSend={(fields) => action.run(() => write(fields))}>
      <input
        name="key"
        aria-label="Key"
        placeholder="new key"
        defaultValue={demo && 'MonChamp'}
        required
        {...VERBATIM}
      />
      <input name="value" aria-label="Value" placeholder="value" defaultValue={demo && '42'} {...VERBATIM} />
      <BucketSelector buckets={buckets} />
      {demo && (
        <select name="peer" aria-label="Target peer">
          <option value="">here: {getNamesById(clusterStatus).get(clusterStatus.self)}</option>
          {demo.peers.map(({ name, state }) => (
            <option key={name} value={name}>
              at {state === 'running' ? name : `${name} (${state})`}
            </option>
          ))}
        </select>
      )}
      <button
        class={demo && clusterStatus.writes.length === 0 ? 'btn main' : 'btn'}
        onClick={ignoreSecondClick}
      >
        {action.isBusy ? 'Writing…' : 'Write'}
      </button>
      <WriteError error={action.error} bucket={lastWrite.bucket} name={lastWrite.key} />
    </Form>
  );
}

function ignoreSecondClick(event: MouseEvent): void {
  if (event.detail > 1) event.preventDefault();
}

/** @throws Error */
function getRunningClient({ name, state, url }: DemoPeer): ConsoleClient {
  if (state !== 'running') throw new Error(`nothing was written, because ${name} is not running`);
  return ConsoleClient.at(url);
}

/** Keeps a chosen bucket that is gone, because the browser would silently select another. */
function BucketSelector({ buckets }: { readonly buckets: readonly string[] }): VNode {
  const [chosen, setChosen] = useState<string | undefined>(undefined);
  const names = new Set(buckets);
  if (chosen !== undefined) names.add(chosen);
  return (
    <select
      name="bucket"
      aria-label="Bucket"
      value={chosen ?? buckets[0]}
      onChange={({ currentTarget }) => setChosen(currentTarget.value)}
    >
      {Array.from(names, (name) => (
        <option key={name} value={name}>
          in {name}
        </option>
      ))}
    </select>
  );
}

interface ErrorProps {
  readonly error: Error | undefined;
  readonly bucket: string;
  readonly name: string;
}

function WriteError({ error, bucket, name }: ErrorProps): VNode {
  const exists = error instanceof RumeurError && ['PRECONDITION_FAILED', 'EXISTS'].includes(error.code);
  if (!exists) return <ErrorMessage error={error} />;
  return (
    <p class="problem" role="alert">
      Nothing was written, because the key already has a value.{' '}
      <a class="link" href={href(['data', bucket, name])}>
        {error.code === 'EXISTS' ? 'Open' : 'Edit'} {name}
      </a>
    </p>
  );
}
