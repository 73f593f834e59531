import type { RefObject, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { usePoll } from '../base/hooks.ts';
import { CountButton } from './count-button.tsx';
import { hasMetadata } from './key-state.ts';
import { VERBATIM } from './form.tsx';
import { listPrefixes } from './pagination.ts';
import { FIRST_PAGE, buildKeyLink, type DataRouteState } from './route-state.ts';

const PREFIXES_MS = 5_000;
const FIRST_PREFIXES = 12;
const KEYS_PER_REQUEST = 500;

/**
 * Copies a text from the URL into an input only when that text changes. The URL lags slightly behind typing, so
 * copying on every render would overwrite what the user has just typed.
 */
function useQueryField(text: string): RefObject<HTMLInputElement | null> {
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    if (field.current) field.current.value = text;
  }, [text]);
  return field;
}

function TagSearch(routeState: DataRouteState): VNode {
  const { name, route } = routeState;
  const field = useQueryField(route.query['tag'] ?? '');
  const select = (tag: string): void =>
    location.replace(buildKeyLink(routeState, name, { ...FIRST_PAGE, tag }));
  return (
    <input
      ref={field}
      type="search"
      aria-label="Tag"
      placeholder="With the tag…"
      {...VERBATIM}
      onInput={({ currentTarget }) => select(currentTarget.value)}
    />
  );
}

export function Search(routeState: DataRouteState): VNode {
  const { client, bucket, name, route } = routeState;
  const { prefix = '', tag = '', conflicts } = route.query;
  const field = useQueryField(prefix);
  const [limit, setLimit] = useState(FIRST_PREFIXES);
  const fetchKeys = (cursor: object) =>
    client.request('keys', [], { bucket, prefix, limit: KEYS_PER_REQUEST, ...cursor });
  // The list of keys shows the error if the bucket cannot be read.
  const { value: prefixes } = usePoll(
    async () => (conflicts ? undefined : listPrefixes(fetchKeys, prefix, limit)),
    PREFIXES_MS,
    [client, prefix, conflicts, limit],
  );
  const narrowed = (to: string): string => buildKeyLink(routeState, name, { ...FIRST_PAGE, prefix: to });
  return (
    <>
      <div class="one-line">
        <input
          ref={field}
          id="find"
          type="search"
          aria-label="Key prefix"
          placeholder="Keys that start with…"
          {...VERBATIM}
          onInput={({ currentTarget }) => location.replace(narrowed(currentTarget.value))}
        />
        {hasMetadata(routeState.summary.policy) && <TagSearch {...routeState} />}
        {routeState.permissions.mayWrite(bucket) && (
          <a class="btn" href={buildKeyLink(routeState, '', { new: '1' })}>
            New key
          </a>
        )}
      </div>
      <ul class="chips" aria-label="Prefixes">
        {prefixes?.found.map((suggestion) => (
          <li key={suggestion}>
            <a class="code" href={narrowed(suggestion)} onClick={() => field.current?.focus()}>
              {suggestion}
            </a>
          </li>
        ))}
        {prefixes?.hasMore && (
          <li>
            <button onClick={() => setLimit(2 * limit)}>More prefixes…</button>
          </li>
        )}
      </ul>
      {!conflicts && (prefix || tag) && (
        <CountButton
          key={JSON.stringify([prefix, tag])}
          noun="key"
          fetchCount={() => client.call('count', [], { bucket, prefix, tag: tag || undefined })}
        />
      )}
    </>
  );
}
