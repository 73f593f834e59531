import type { LinkFailure } from '../../src/model/links/link-failure.js';
import { formatName } from '../output.js';
import { PROGRAM_NAME } from '../program-name.js';

/**
 * Rewrites the commands in a fix as the user would type them.
 * @param command the start of a command line that targets this peer
 */
export const formatFix = (fix: string, command: string): string =>
  fix
    .replaceAll('rumeur <config>', () => command)
    .replaceAll('rumeur <its config>', () => `${PROGRAM_NAME} <its config>`);

/** Prints each step of the fix on its own line. Escapes the texts, because they can come from another peer. */
export function formatLinkFailure({ cause, message, fix }: LinkFailure, command: string): string {
  const steps = formatName(formatFix(fix, command)).replaceAll('; ', ';\n       ');
  return `${formatName(message)} (${cause})\n  fix: ${steps}`;
}
