import type { LinkFailure } from '../../src/model/links/link-failure.ts';
import { formatName } from '../output.ts';
import { PROGRAM_NAME } from '../program-name.ts';

/**
 * Rewrites the commands in a fix as the user would type them.
 * @param command the start of a command line that targets this peer
 */
export function formatFix(fix: string, command: string): string {
  // `reset` works on files, so it takes no URL.
  const localCommand = command.includes(' --url ') ? 'rumeur <its config>' : command;
  return fix
    .replaceAll('rumeur <config> reset', () => `${localCommand} reset`)
    .replaceAll('rumeur <config>', () => command)
    .replaceAll('rumeur <its config>', () => `${PROGRAM_NAME} <its config>`);
}

/**
 * Prints each step of the fix on its own line. Escapes the texts, because they can come from another peer.
 * @param preface lines to print before the fix
 */
export function formatLinkFailure(
  { cause, message, fix }: LinkFailure,
  command: string,
  preface = '',
): string {
  const steps = formatName(formatFix(fix, command)).replaceAll('; ', ';\n       ');
  return `${formatName(message)} (${cause})\n${preface}  fix: ${steps}`;
}
