import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import type { ClusterStatus, Propagation, WriteId } from '../../src/contract/schemas/diagnostics.ts';
import { isJson } from '../../src/model/base/is-json.ts';
import { isConnectorsBucket } from '../../src/model/placement/stored-names.ts';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import { ConsoleClient } from '../base/client.ts';
import { type PageProps, updateQuery } from '../base/route.ts';
import { formatDuration, formatNumber, escapeKey } from '../../src/reporting/format.ts';
import { countHolders, listOwnBuckets } from '../../src/reporting/health/bucket-checks.ts';
import { formatWriteId } from './use-selected-write.ts';

const MAX_LISTED_WRITES = 4;
const VERBATIM = { spellcheck: false, autocapitalize: 'off' } as const;

interface Props extends PageProps {
  readonly selected: WriteId | undefined;
  readonly onWritten: (write: WriteId) => void;
}

/** A peer that does not respond may have received the write earlier. */
function formatSpread({ bucket, replicas }: Propagation, clusterStatus: ClusterStatus): string {
  const holders = countHolders(clusterStatus, bucket);
  const mayBeMore = replicas < holders && clusterStatus.peers.some(({ status }) => !status);
  return `${replicas}${mayBeMore ? '+' : ''} of ${holders}`;
}

export function RecentWrites(props: Props): VNode {
  const { clusterStatus, route, selected } = props;
  const pinned = route.query['write'];
  // If the list changes quickly, freeze it while the pointer is over it, so that the user can click a row.
  const [frozen, setFrozen] = useState<readonly Propagation[] | undefined>(undefined);
  const freeze = () => setFrozen(frozen ?? clusterStatus.writes);
  const release = () => setFrozen(undefined);
  const isBusy = clusterStatus.writesPerSecond >= 2;
  const listed = frozen && isBusy ? frozen : clusterStatus.writes;
  const writes = listed.slice(0, MAX_LISTED_WRITES);
  return (
    <section aria-label="Writes">
      <h2>
        Writes{' '}
        <span>
          {isBusy && `${formatNumber(Math.round(clusterStatus.writesPerSecond))} per second at this peer`}
        </span>
      </h2>
      <WriteForm {...props} />
      <ul onPointerEnter={freeze} onPointerLeave={release} onFocusIn={freeze} onFocusOut={release}>
        {writes.map((write) => (
          <li key={formatWriteId(write)}>
            <button
              class="row"
              aria-pressed={selected !== undefined && formatWriteId(selected) === formatWriteId(write)}
              onClick={() => updateQuery({ write: formatWriteId(write) })}
            >
              <code>{escapeKey(write.key ?? write.version)}</code>
              <span class="soft">
                {formatSpread(write, clusterStatus)}
                {write.ms !== null && write.replicas > 1 && ` · ${formatDuration(write.ms)}`}
              </span>
            </button>
          </li>
        ))}
      </ul>
      {pinned !== undefined && (
        <button class="row link" onClick={() => updateQuery({ write: undefined })}>
          Follow new writes
        </button>
      )}
    </section>
  );
}

/**
 * The form for writing a value. Outside a demo, it starts empty and can only create new keys. Existing keys
 * must be edited on the data page, which shows the value being replaced.
 */
function WriteForm({ clusterStatus, client, onWritten }: Props): VNode {
  const action = useAction();
  const { demo } = clusterStatus;
  const buckets = [...listOwnBuckets(clusterStatus)].filter(
    ([name, { policy }]) => policy !== 'counter' && policy !== 'set' && !isConnectorsBucket(name),
  );
  const write = async (form: HTMLFormElement): Promise<void> => {
    const {
      key = '',
      value = '',
      bucket = 'default',
      url,
    } = Object.fromEntries(new FormData(form)) as Partial<Record<string, string>>;
    const text = isJson(value) ? value.trim() : JSON.stringify(value);
    const onlyIfAbsent = demo ? {} : { ifVersion: null };
    const options = { bucket, ...onlyIfAbsent };
    const writer = url ? ConsoleClient.at(url) : client;
    const { version } = await writer.call('set', [key, text], options);
    const isSharded = typeof clusterStatus.placement?.[bucket]?.shards === 'number';
    const explanation = isSharded ? await client.call('explain', [key], { bucket }) : undefined;
    const shard = explanation?.shard;
    onWritten({ bucket, version, ...(shard !== undefined && { shard }) });
  };
  return (
    <form
      id="write"
      class="compose"
      onSubmit={(event) => {
        event.preventDefault();
        action.run(() => write(event.currentTarget));
      }}
    >
      <input
        name="key"
        aria-label="Key"
        placeholder="new key"
        defaultValue={demo && 'MonChamp'}
        required
        {...VERBATIM}
      />
      <input name="value" aria-label="Value" placeholder="value" defaultValue={demo && '42'} {...VERBATIM} />
      <select name="bucket" aria-label="Bucket">
        {buckets.map(([name]) => (
          <option key={name} value={name}>
            in {name}
          </option>
        ))}
      </select>
      {demo && (
        <select name="url" aria-label="Target peer">
          <option value="">here</option>
          {demo.peers
            .filter(({ state }) => state === 'running')
            .map(({ name, url }) => (
              <option key={name} value={url}>
                at {name}
              </option>
            ))}
        </select>
      )}
      <button class={demo && clusterStatus.writes.length === 0 ? 'btn main' : 'btn'}>
        {action.isBusy ? 'Writing…' : 'Write'}
      </button>
      <ErrorMessage error={action.error} />
    </form>
  );
}
