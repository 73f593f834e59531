import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { RumeurError } from '../../src/model/base/errors.ts';
import { Hint } from './hint.tsx';
import { href } from './route.ts';

export interface AsyncAction {
  readonly isBusy: boolean;
  /** The error of the last action. */
  readonly error: Error | undefined;
  readonly run: (act: () => Promise<unknown>) => void;
}

/** Tracks the progress and the error of a user action. Show the error with `ErrorMessage`. */
export function useAction(): AsyncAction {
  const [running, setRunning] = useState(0);
  const [error, setError] = useState<Error | undefined>(undefined);
  const run = (act: () => Promise<unknown>): void => {
    setRunning((count) => count + 1);
    setError(undefined);
    act()
      .catch((thrown: unknown) => setError(thrown as Error))
      .finally(() => setRunning((count) => count - 1));
  };
  return { isBusy: running > 0, error, run };
}

export function ErrorMessage({ error }: { readonly error: Error | undefined }): VNode | null {
  if (!error) return null;
  return (
    <p class="problem" role="alert">
      {error.message}
      {error instanceof RumeurError && (
        <>
          {error.hint && <Hint text={`: ${error.hint}`} />} <code>{error.code}</code>{' '}
          {error.code === 'UNAUTHENTICATED' && (
            <a class="link" href={href(['login'])}>
              Log in
            </a>
          )}
        </>
      )}
    </p>
  );
}
