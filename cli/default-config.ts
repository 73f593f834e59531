import { existsSync, lstatSync } from 'node:fs';
import { RumeurError } from '../src/model/base/errors.js';
import { SELF } from './program-name.js';

/** In the working directory: the config that need not be named. `join` writes it. */
export const USUAL_CONFIG = 'rumeur.json';

/** Whether a command that names no peer has one all the same: by that file or, as in a container, by the environment. */
export const hasUsualPeer = (): boolean =>
  ['RUMEUR_PORT', 'PORT'].some((name) => process.env[name]) || existsSync(USUAL_CONFIG);

/** @throws RumeurError `FORBIDDEN` for one that somebody else may have planted: it says which token is read, and whom that goes to */
export function usualConfig(): string | undefined {
  const owner = lstatSync(USUAL_CONFIG, { throwIfNoEntry: false })?.uid;
  if (owner === undefined) return undefined;
  if (owner === 0 || owner === process.getuid?.()) return USUAL_CONFIG;
  throw new RumeurError('FORBIDDEN', `the ${USUAL_CONFIG} here is that of another user`, {
    hint: `run this as that user, or name it if you trust it: ${SELF} ${USUAL_CONFIG} ...`,
  });
}
