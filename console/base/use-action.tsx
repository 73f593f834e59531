import type { ComponentChildren, VNode } from 'preact';
import { useLayoutEffect, useRef, useState } from 'preact/hooks';
import { RumeurError } from '../../src/model/base/errors.ts';
import { Hint } from './hint.tsx';
import { useWindowEvent } from './hooks.ts';
import { getLoginProof } from './login.ts';
import { href } from './route.ts';

export interface AsyncAction {
  readonly isBusy: boolean;
  /** The error of the last action. */
  readonly error: Error | undefined;
  readonly run: (act: () => Promise<unknown>) => void;
}

interface LateFailure {
  readonly subject: string;
  /** The address at which the user started the action. */
  readonly address: string;
  readonly error: Error;
}

let reportLateFailure: ((failure: LateFailure) => void) | undefined;
let pendingChanges = 0;

/**
 * Tracks the progress and the error of a user action. Show the error with `ErrorMessage`.
 * @param subject for an action that changes something, its name, such as "The write of city". If it fails after the
 *   user has moved on, `LateFailures` shows the error.
 */
export function useAction(subject?: string): AsyncAction {
  const [running, setRunning] = useState(0);
  const [error, setError] = useState<Error | undefined>(undefined);
  const isShown = useRef(true);
  useLayoutEffect(
    () => () => {
      isShown.current = false;
    },
    [],
  );
  const run = (act: () => Promise<unknown>): void => {
    const address = location.hash;
    const count = (step: number): void => {
      setRunning((previous) => previous + step);
      if (subject) pendingChanges += step;
    };
    const fail = (thrown: unknown): void => {
      if (isShown.current) setError(thrown as Error);
      else if (subject) reportLateFailure?.({ subject, address, error: thrown as Error });
    };
    count(1);
    setError(undefined);
    act()
      .catch(fail)
      .finally(() => count(-1));
  };
  return { isBusy: running > 0, error, run };
}

function describeFailure({ subject, error }: LateFailure): string {
  const mayHaveEffect = error instanceof RumeurError && ['OUTCOME_UNKNOWN', 'TIMEOUT'].includes(error.code);
  return `${subject} ${mayHaveEffect ? 'is not confirmed' : 'has failed'}`;
}

/** Shows the errors of changes whose forms are closed. While a change is pending, the browser asks before it leaves. */
export function LateFailures(): VNode {
  const [failures, setFailures] = useState<readonly LateFailure[]>([]);
  useLayoutEffect(() => {
    reportLateFailure = (failure) => setFailures((earlier) => [...earlier, failure]);
  }, []);
  useWindowEvent('beforeunload', (event) => {
    if (pendingChanges > 0) event.preventDefault();
  });
  const dismiss = (failure: LateFailure): void => setFailures(failures.filter((other) => other !== failure));
  return (
    <div class="late-failures">
      {failures.map((failure, i) => (
        <ErrorMessage key={i} error={failure.error} title={describeFailure(failure)}>
          <a class="link" href={failure.address || '#/'} onClick={() => dismiss(failure)}>
            Go back
          </a>{' '}
          <button class="link" onClick={() => dismiss(failure)}>
            Dismiss
          </button>
        </ErrorMessage>
      ))}
    </div>
  );
}

interface ErrorProps {
  readonly error: Error | undefined;
  readonly title?: string;
  /** What the user can do about it. */
  readonly children?: ComponentChildren;
}

export function ErrorMessage({ error, title, children }: ErrorProps): VNode | null {
  if (!error) return null;
  return (
    <p class="problem" role="alert">
      {title && <b>{title}: </b>}
      {error.message}
      {error instanceof RumeurError && (
        <>
          {error.hint && <Hint text={`: ${error.hint}`} />} <code>{error.code}</code>{' '}
          {error.code === 'UNAUTHENTICATED' && <LoginLink />}
        </>
      )}{' '}
      {children}
    </p>
  );
}

/** Is shown instead of data that has not loaded. */
export const Pending = ({ error }: Pick<ErrorProps, 'error'>): VNode =>
  error ? <ErrorMessage error={error} /> : <p class="soft">Loading…</p>;

const LoginLink = (): VNode => (
  <a class="link" href={href(['login'])}>
    Log in
  </a>
);

/** Is shown instead of the controls that the caller's grants do not allow. */
export const NotAllowed = ({ to }: { readonly to: string }): VNode => (
  <p class="soft not-allowed">
    You have no permission to {to}. {getLoginProof() === undefined && <LoginLink />}
  </p>
);
