import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { usePoll, useWindowEvent } from '../base/hooks.js';
import { CounterEditor } from './counter.js';
import { DeleteDialog } from './delete-dialog.js';
import { Editor } from './editor.js';
import { Form, VERBATIM } from './form.js';
import { SetMembers } from './set-members.js';
import { buildKeyLink, REFRESH_INTERVAL_MS, type DataRouteState } from './route-state.js';
import { fetchKeyState } from './key-state.js';
import { KeyHistory } from './key-history.js';

/** A key, or the question for the name of a new one. It takes the focus, and gives it back. */
export function KeyDetails(place: DataRouteState): VNode {
  const pane = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    pane.current?.querySelector<HTMLElement>(place.name ? 'h2' : 'input')?.focus();
    // On a phone the list is not back before this has gone.
    return () => queueMicrotask(() => document.activeElement === document.body && opener?.focus());
  }, []);
  useWindowEvent('keydown', ({ key }) => {
    if (key === 'Escape' && !document.querySelector('dialog, .unsaved, #find:focus'))
      location.assign(buildKeyLink(place, ''));
  });
  return (
    <section ref={pane} class="open-key" aria-label="The open key">
      <header class="one-line">
        <h2 tabIndex={-1}>{place.name || 'A new key'}</h2>
        <a class="btn small" href={buildKeyLink(place, '')}>
          Close
        </a>
      </header>
      {place.name ? (
        <Contents {...place} />
      ) : (
        <Form class="one-line" onSend={({ key = '' }) => location.replace(buildKeyLink(place, key))}>
          <input
            name="key"
            aria-label="Its name"
            defaultValue={place.route.query['prefix'] ?? ''}
            required
            {...VERBATIM}
          />
          <button class="btn main">Go on</button>
        </Form>
      )}
    </section>
  );
}

function Contents(place: DataRouteState): VNode {
  const {
    value: seen,
    error,
    refresh,
  } = usePoll(() => fetchKeyState(place), REFRESH_INTERVAL_MS, [place.client]);
  const action = useAction();
  if (!seen) return <ErrorMessage error={error} />;
  const write = (act: () => Promise<unknown>): void => action.run(() => act().finally(refresh));
  const props = { ...place, seen, write, isBusy: action.isBusy };
  const Kind = seen.policy === 'counter' ? CounterEditor : seen.policy === 'set' ? SetMembers : Editor;
  return (
    <>
      <ErrorMessage error={error} />
      <Kind {...props} />
      <KeyError place={place} error={action.error} />
      {seen.policy !== 'fww' && <DeleteDialog {...props} />}
      <KeyHistory seen={seen} />
    </>
  );
}

/** Where only the leader would have taken it, with the way to who leads now. */
function KeyError({
  place,
  error,
}: {
  readonly place: DataRouteState;
  readonly error: Error | undefined;
}): VNode {
  const { clusterStatus, brief, name } = place;
  const leader = brief.leadership?.leader;
  if (!(error instanceof RumeurError) || error.code !== 'NOT_LEADER' || !leader)
    return <ErrorMessage error={error} />;
  // Its url is what another peer says.
  const there = clusterStatus.demo
    ? buildKeyLink(place, name, { at: leader.name })
    : leader.url?.startsWith('http') && `${leader.url}/${buildKeyLink(place, name)}`;
  return (
    <p class="problem" role="alert">
      Nothing was written: only the leader takes writes, and that is{' '}
      {leader.id === clusterStatus.self ? (
        'this peer now. Try again.'
      ) : (
        <>
          {leader.name}.{' '}
          {there && (
            <a class="link" href={there} target={clusterStatus.demo ? undefined : '_blank'}>
              Open this key at {leader.name}
            </a>
          )}
        </>
      )}
    </p>
  );
}
