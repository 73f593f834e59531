import type { VNode } from 'preact';
import { formatCommand } from './format-command.ts';

const readMeta = (name: string): string =>
  document.querySelector<HTMLMetaElement>(`meta[name="${name}"]`)?.content ?? '';

/** Returns the command that prints a login link, such as `node cli.js host1 console`, or an empty string. */
export const findLoginCommand = (): string => readMeta('login-command');

const toCode = (command: string, key: number): VNode => (
  <code key={key}>{formatCommand(command, readMeta('program'), findLoginCommand())}</code>
);

/** Shows a text of the peer, with the parts between backticks as code. */
export const Hint = ({ text }: { readonly text: string }): VNode => (
  <>{text.split('`').map((part, i) => (i % 2 === 1 ? toCode(part, i) : part))}</>
);
