import type { LinkFailure } from '../../src/model/links/link-failure.ts';
import { formatName } from '../output.ts';
import { PROGRAM_NAME } from '../program-name.ts';

/** The start of a command for this peer, for that peer, or for none. After `npx`, it is already rewritten. */
const COMMAND_START = /(?<!npx )rumeur(?: <config>|(?= <its config>))|(?<=`)rumeur(?= )/g;
/** These commands work on the files of a config, so they take neither an address nor credentials. */
const LOCAL_COMMAND_START = /rumeur <config>(?= (?:start|fingerprint|reset)\b)/g;

/**
 * Rewrites the commands in a text as the user would type them.
 * @param command the start of a command line that targets this peer
 */
export function formatFix(fix: string, command: string): string {
  const hasOptions = command.includes(' --');
  const text = hasOptions ? fix.replaceAll(LOCAL_COMMAND_START, 'rumeur <its config>') : fix;
  return text.replaceAll(COMMAND_START, (start) => (start === 'rumeur' ? PROGRAM_NAME : command));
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
