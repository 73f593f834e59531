import { render } from 'preact';
import { App } from './app.js';
import { LoginLink } from './auth/login-link.js';

render(
  <LoginLink>
    <App />
  </LoginLink>,
  document.body,
);
