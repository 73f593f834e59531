import type { VNode } from 'preact';
import { useState } from 'preact/hooks';
import { RumeurError } from '../../src/model/base/errors.js';
import { href } from './route.js';

export interface AsyncAction {
  readonly isBusy: boolean;
  /** Of the last one. */
  readonly error: Error | undefined;
  readonly run: (act: () => Promise<unknown>) => void;
}

/** For what a person asks of a peer; `Problem` shows what came in the way. */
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
          {error.hint && `: ${error.hint}`} <code>{error.code}</code>{' '}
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
