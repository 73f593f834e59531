import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage } from '../base/use-action.tsx';
import { usePoll } from '../base/hooks.ts';
import { VERBATIM } from './form.tsx';
import { listPrefixes } from './pagination.ts';
import { FIRST_PAGE, buildKeyLink, type DataRouteState } from './route-state.ts';

const PREFIXES_MS = 5_000;

export function Search(routeState: DataRouteState): VNode {
  const { client, bucket, name, route } = routeState;
  const { prefix = '', conflicts } = route.query;
  const field = useRef<HTMLInputElement>(null);
  // Copy the prefix from the URL into the input only when the prefix changes. The URL lags slightly behind
  // typing, so copying on every render would overwrite what the user has just typed.
  useLayoutEffect(() => {
    if (field.current) field.current.value = prefix;
  }, [prefix]);
  const { value: prefixes = [], error } = usePoll(
    async () => (conflicts ? [] : listPrefixes(client, bucket, prefix)),
    PREFIXES_MS,
    [client, prefix, conflicts],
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
        <a class="btn" href={buildKeyLink(routeState, '', { new: '1' })}>
          New key
        </a>
      </div>
      <ul class="chips" aria-label="Prefixes">
        {prefixes.map((suggestion) => (
          <li key={suggestion}>
            <a class="code" href={narrowed(suggestion)} onClick={() => field.current?.focus()}>
              {suggestion}
            </a>
          </li>
        ))}
      </ul>
      <ErrorMessage error={error} />
    </>
  );
}
