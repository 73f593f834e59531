import type { VNode } from 'preact';
import { useLayoutEffect, useRef } from 'preact/hooks';
import { ErrorMessage, useAction } from '../base/use-action.js';
import type { RumeurError } from '../../src/model/base/errors.js';
import { logIn, logOut, getLoginProof } from '../base/login.js';

/**
 * The login page. It replaces the whole console, because no other page works without a login. Every page
 * needs the cluster status, and reading that status requires permission to access the data in all buckets.
 */
export function LoginPage({ refusal }: { readonly refusal: RumeurError | undefined }): VNode {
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
      <p class="soft">
        The console shows all peers and all buckets, so it needs a token with read access to everything.
      </p>
      <form onSubmit={submit}>
        <label for="token">Token</label>
        <div class="actions">
          <input id="token" ref={field} type="password" autocomplete="current-password" required />
          <button class="btn main">Log in</button>
          <LogOut />
        </div>
        <ErrorMessage error={action.error} />
      </form>
      <p class="soft">To create a token, run this on a peer's machine:</p>
      <code>rumeur token create console --grant "read,write *:*"</code>
    </main>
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
