import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage, NotAllowed, Pending, useAction } from '../base/use-action.tsx';
import { RumeurError } from '../../src/model/base/errors.ts';
import { usePoll, useWindowEvent } from '../base/hooks.ts';
import { CounterEditor } from './counter-editor.tsx';
import { DeleteDialog } from './delete-dialog.tsx';
import { Editor } from './editor.tsx';
import { FieldEditor, mayHaveFields } from './field-editor.tsx';
import { Form, VERBATIM } from './form.tsx';
import { SetMembers } from './set-members.tsx';
import { buildKeyLink, REFRESH_INTERVAL_MS, type DataRouteState } from './route-state.ts';
import { fetchKeyState } from './key-state.ts';
import { KeyHistory } from './key-history.tsx';
import { findConsoleUrl } from '../base/console-url.ts';

const SPECIAL_EDITORS: Partial<Record<string, typeof Editor>> = { counter: CounterEditor, set: SetMembers };

/**
 * The pane that shows the selected key, or asks for the name of a new key. It takes the focus when it opens,
 * and returns the focus to the previous element when it closes.
 */
export function KeyDetails(routeState: DataRouteState): VNode {
  const pane = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    pane.current?.querySelector<HTMLElement>(routeState.name ? 'h2' : 'input')?.focus();
    // Restore the focus in a microtask. On a phone, the key list is hidden and cannot be focused until this
    // pane has unmounted.
    const returnFocus = (): void => {
      if (document.activeElement === document.body) opener?.focus();
    };
    return () => queueMicrotask(returnFocus);
  }, []);
  useWindowEvent('keydown', ({ key }) => {
    if (key !== 'Escape') return;
    // A dialog or the search field handles Escape itself, and an unsaved draft must stay visible.
    if (document.querySelector('dialog, .unsaved, #find:focus')) return;
    location.assign(buildKeyLink(routeState, ''));
  });
  return (
    <section ref={pane} class="open-key" aria-label="Key details">
      <header class="one-line">
        <h2 tabIndex={-1}>{routeState.name || 'New key'}</h2>
        <a class="btn small" href={buildKeyLink(routeState, '')}>
          Close
        </a>
      </header>
      {routeState.name ? (
        <Contents {...routeState} />
      ) : (
        <Form class="one-line" onSend={({ key = '' }) => location.replace(buildKeyLink(routeState, key))}>
          <input
            name="key"
            aria-label="Key name"
            defaultValue={routeState.route.query['prefix'] ?? ''}
            required
            {...VERBATIM}
          />
          <button class="btn main">Continue</button>
        </Form>
      )}
    </section>
  );
}

function Contents(routeState: DataRouteState): VNode {
  const {
    value: keyState,
    error,
    refresh,
  } = usePoll(() => fetchKeyState(routeState), REFRESH_INTERVAL_MS, [routeState.client]);
  const { bucket, name, permissions } = routeState;
  const action = useAction(`The write of ${name} in ${bucket}`);
  if (!keyState) return <Pending error={error} />;
  const isReadOnly = !permissions.mayWrite(bucket, name);
  const write = (act: () => Promise<unknown>): void => action.run(() => act().finally(refresh));
  const props = { ...routeState, keyState, write, isBusy: action.isBusy, isReadOnly };
  const ValueEditor = SPECIAL_EDITORS[keyState.policy] ?? Editor;
  return (
    <>
      <ErrorMessage error={error} />
      <ValueEditor {...props} />
      {isReadOnly && <NotAllowed to="change this key" />}
      {!isReadOnly && mayHaveFields(keyState) && <FieldEditor {...props} />}
      <KeyError routeState={routeState} error={action.error} />
      {!isReadOnly && keyState.policy !== 'fww' && <DeleteDialog {...props} />}
      <KeyHistory keyState={keyState} />
    </>
  );
}

/** Shows a write error. For `NOT_LEADER`, adds a link to the current leader. */
function KeyError({
  routeState,
  error,
}: {
  readonly routeState: DataRouteState;
  readonly error: Error | undefined;
}): VNode {
  const { clusterStatus, summary, name } = routeState;
  const leader = summary.leadership?.leader;
  const isNotLeader = error instanceof RumeurError && error.code === 'NOT_LEADER';
  if (!isNotLeader || !leader) {
    return <ErrorMessage error={error} />;
  }
  // A secure peer advertises an `http` URL, but serves remote browsers only over TLS.
  const leaderUrl = findConsoleUrl(leader.url, location.origin)?.replace('http:', location.protocol);
  let leaderLink: string | undefined;
  if (clusterStatus.demo) leaderLink = buildKeyLink(routeState, name, { at: leader.name });
  else if (leaderUrl) leaderLink = `${leaderUrl}/${buildKeyLink(routeState, name)}`;
  return (
    <p class="problem" role="alert">
      Nothing was written: only the leader accepts writes. The leader is{' '}
      {leader.id === clusterStatus.self ? (
        'this peer now. Try again.'
      ) : (
        <>
          {leader.name}.{' '}
          {leaderLink && (
            <a class="link" href={leaderLink} target={clusterStatus.demo ? undefined : '_blank'}>
              Open this key at {leader.name}
            </a>
          )}
        </>
      )}
    </p>
  );
}
