import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.tsx';
import type { RumeurError } from '../../src/model/base/errors.ts';
import { findLoginCommand } from '../base/hint.tsx';
import { logIn, logOut, getLoginProof } from '../base/login.ts';

interface LoginPageProps {
  readonly refusal: RumeurError | undefined;
  /** Why a login link has failed. */
  readonly linkError?: Error;
}

/**
 * The login page. It replaces the whole console, because no other page works without a login. Every page
 * needs the cluster status, and reading that status requires permission to access the data in all buckets.
 */
export function LoginPage({ refusal, linkError }: LoginPageProps): VNode {
  const action = useAction();
  const field = useRef<HTMLInputElement>(null);
  useLayoutEffect(() => {
    document.title = 'Log in · Rumeur';
    field.current?.focus();
  }, []);
  const submit = (event: Event): void => {
    event.preventDefault();
    action.run(() => logIn(field.current?.value.trim() ?? ''));
  };
  return (
    <main class="login">
      <h1>{refusal?.code === 'FORBIDDEN' ? 'This token cannot access the console' : 'Log in to Rumeur'}</h1>
      <ErrorMessage error={linkError} />
      {linkError && getLoginProof() !== undefined && (
        <a class="link" href={location.pathname}>
          Continue with your earlier login
        </a>
      )}
      <LoginInstructions />
      <form onSubmit={submit}>
        <label for="token">Token with read access to everything</label>
        <div class="actions">
          <input id="token" ref={field} type="password" autocomplete="current-password" required />
          <button class="btn main">Log in</button>
          <LogOut />
        </div>
        <ErrorMessage error={action.error} />
      </form>
    </main>
  );
}

function LoginInstructions(): VNode {
  const command = findLoginCommand();
  if (command) {
    return (
      <>
        <p class="soft">For a login link, run this in the folder where the peer was started:</p>
        <code>{command}</code>
      </>
    );
  }
  // The command line may be unable to reach a peer that shares its application's server.
  if (location.pathname === '/rumeur/') {
    return (
      <>
        <p class="soft">For a token, run this in the program that embeds the peer:</p>
        <code>{"await peer.createToken('console', { grants: ['read,write *:*'] })"}</code>
      </>
    );
  }
  return (
    <p class="soft">
      For a login link, run the <code>console</code> command on the peer's machine. The peer logged the whole
      command when it started.
    </p>
  );
}

export function LogOut(): VNode | null {
  const action = useAction();
  return getLoginProof() === undefined ? null : (
    <button type="button" class="btn" onClick={() => action.run(logOut)}>
      Log out
    </button>
  );
}
