import type { VNode } from 'preact';

/** Returns the command that prints a login link, such as `node cli.js host1 console`, if the peer knows it. */
export const findLoginCommand = (): string | undefined =>
  document.querySelector<HTMLMetaElement>('meta[name="login-command"]')?.content;

/** Rewrites a command as the user would type it in the folder where the peer was started. */
function formatCommand(command: string): string {
  const [, start, program] = /^((.*?(?:rumeur|\.js)).*) console$/.exec(findLoginCommand() ?? '') ?? [];
  if (!start || !program) return command;
  return command.replace(/^rumeur( <config>)?/, (_, config) => (config ? start : program));
}

/** Shows a text of the peer, with the parts between backticks as code. */
export const Hint = ({ text }: { readonly text: string }): VNode => (
  <>{text.split('`').map((part, i) => (i % 2 === 1 ? <code key={i}>{formatCommand(part)}</code> : part))}</>
);
