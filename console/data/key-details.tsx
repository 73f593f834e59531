import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { Problem, useAction } from '../base/use-action.js';
import { RumeurError } from '../../src/model/base/errors.js';
import { usePoll, useWindowEvent } from '../base/hooks.js';
import { Counter } from './counter.js';
import { Delete } from './delete-dialog.js';
import { Editor } from './editor.js';
import { Form, VERBATIM } from './form.js';
import { Members } from './set-members.js';
import { linkTo, LIVE_MS, type Place } from './route-state.js';
import { look } from './key-state.js';
import { Story } from './key-history.js';

/** A key, or the question for the name of a new one. It takes the focus, and gives it back. */
export function OpenKey(place: Place): VNode {
  const pane = useRef<HTMLElement>(null);
  useLayoutEffect(() => {
    const opener = document.activeElement as HTMLElement | null;
    pane.current?.querySelector<HTMLElement>(place.name ? 'h2' : 'input')?.focus();
    // On a phone the list is not back before this has gone.
    return () => queueMicrotask(() => document.activeElement === document.body && opener?.focus());
  }, []);
  useWindowEvent('keydown', ({ key }) => {
    if (key === 'Escape' && !document.querySelector('dialog, .unsaved, #find:focus'))
      location.assign(linkTo(place, ''));
  });
  return (
    <section ref={pane} class="open-key" aria-label="The open key">
      <header class="one-line">
        <h2 tabIndex={-1}>{place.name || 'A new key'}</h2>
        <a class="btn small" href={linkTo(place, '')}>
          Close
        </a>
      </header>
      {place.name ? (
        <Contents {...place} />
      ) : (
        <Form class="one-line" onSend={({ key = '' }) => location.replace(linkTo(place, key))}>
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

function Contents(place: Place): VNode {
  const { value: seen, error, refresh } = usePoll(() => look(place), LIVE_MS, [place.client]);
  const action = useAction();
  if (!seen) return <Problem error={error} />;
  const write = (act: () => Promise<unknown>): void => action.run(() => act().finally(refresh));
  const props = { ...place, seen, write, isBusy: action.isBusy };
  const Kind = seen.policy === 'counter' ? Counter : seen.policy === 'set' ? Members : Editor;
  return (
    <>
      <Problem error={error} />
      <Kind {...props} />
      <Refused place={place} error={action.error} />
      {seen.policy !== 'fww' && <Delete {...props} />}
      <Story seen={seen} />
    </>
  );
}

/** Where only the leader would have taken it, with the way to who leads now. */
function Refused({ place, error }: { readonly place: Place; readonly error: Error | undefined }): VNode {
  const { clusterStatus, brief, name } = place;
  const leader = brief.leadership?.leader;
  if (!(error instanceof RumeurError) || error.code !== 'NOT_LEADER' || !leader)
    return <Problem error={error} />;
  // Its url is what another peer says.
  const there = clusterStatus.demo
    ? linkTo(place, name, { at: leader.name })
    : leader.url?.startsWith('http') && `${leader.url}/${linkTo(place, name)}`;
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
