import { existsSync, lstatSync } from 'node:fs';
import { RumeurError } from '../src/model/base/errors.ts';
import { PROGRAM_NAME } from './program-name.ts';

/**
 * The config file that is used when the command line does not specify one. The file is in the working
 * directory, and the `join` command creates it.
 */
export const DEFAULT_CONFIG_FILE = 'rumeur.json';

/**
 * Whether the default config file or environment variables configure a peer. Containers usually use
 * environment variables.
 */
export const hasDefaultPeer = (): boolean =>
  ['RUMEUR_PORT', 'PORT'].some((name) => process.env[name]) || existsSync(DEFAULT_CONFIG_FILE);

/**
 * Returns the default config file, if it exists.
 * @throws RumeurError `FORBIDDEN` if another user owns the file. That user could otherwise control which
 *   token file is read and where the token is sent.
 */
export function findDefaultConfig(): string | undefined {
  const owner = lstatSync(DEFAULT_CONFIG_FILE, { throwIfNoEntry: false })?.uid;
  if (owner === undefined) return undefined;
  const isOwnedByRoot = owner === 0;
  if (isOwnedByRoot || owner === process.getuid?.()) return DEFAULT_CONFIG_FILE;
  throw new RumeurError('FORBIDDEN', `${DEFAULT_CONFIG_FILE} in this directory belongs to another user`, {
    hint: `run this as that user, or pass the file explicitly if you trust it: ${PROGRAM_NAME} ${DEFAULT_CONFIG_FILE} ...`,
  });
}
