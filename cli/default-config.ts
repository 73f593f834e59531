import { existsSync, lstatSync } from 'node:fs';
import { RumeurError } from '../src/model/base/errors.js';
import { PROGRAM_NAME } from './program-name.js';

/** In the working directory: the config that need not be named. `join` writes it. */
export const DEFAULT_CONFIG_FILE = 'rumeur.json';

/** Whether a command that names no peer has one all the same: by that file or, as in a container, by the environment. */
export const hasDefaultPeer = (): boolean =>
  ['RUMEUR_PORT', 'PORT'].some((name) => process.env[name]) || existsSync(DEFAULT_CONFIG_FILE);

/** @throws RumeurError `FORBIDDEN` for one that somebody else may have planted: it says which token is read, and whom that goes to */
export function findDefaultConfig(): string | undefined {
  const owner = lstatSync(DEFAULT_CONFIG_FILE, { throwIfNoEntry: false })?.uid;
  if (owner === undefined) return undefined;
  if (owner === 0 || owner === process.getuid?.()) return DEFAULT_CONFIG_FILE;
  throw new RumeurError('FORBIDDEN', `the ${DEFAULT_CONFIG_FILE} here is that of another user`, {
    hint: `run this as that user, or name it if you trust it: ${PROGRAM_NAME} ${DEFAULT_CONFIG_FILE} ...`,
  });
}
