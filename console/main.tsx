import { render } from 'preact';
import { App } from './app.tsx';
import { LoginLink } from './auth/login-link.tsx';

render(
  <LoginLink>
    <App />
  </LoginLink>,
  document.body,
);
