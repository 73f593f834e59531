import type { VNode } from 'preact';
import { useLayoutEffect, useState } from 'preact/hooks';
import { useWindowEvent } from '../base/hooks.ts';
import { logInWithLink, takeLinkSecret } from '../base/login.ts';
import { useAction } from '../base/use-action.tsx';
import { LoginPage } from './login-page.tsx';

/** Shows its child, unless the user has opened a login link. A successful login reloads the page. */
export function LoginLink({ children }: { readonly children: VNode }): VNode | null {
  const [secret, setSecret] = useState(takeLinkSecret);
  const action = useAction();
  // If the tab already shows the console, a pasted link does not load the page again.
  useWindowEvent('hashchange', () => {
    const pasted = takeLinkSecret();
    if (pasted !== undefined) setSecret(pasted);
  });
  useLayoutEffect(() => {
    if (secret !== undefined) action.run(() => logInWithLink(secret));
  }, [secret]);
  if (secret === undefined) return children;
  return action.error ? <LoginPage refusal={undefined} linkError={action.error} /> : null;
}
