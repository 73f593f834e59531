import { RumeurError } from '../model/base/errors.ts';

/** A test keeps it equal to `engines.node` in package.json. */
const MIN_NODE_MAJOR = 26;

/**
 * Call it first in each function that starts a peer. An older Node.js loads the library, and fails only later.
 * @throws RumeurError `INVALID_STATE`
 */
export function checkRuntime(): void {
  const { versions } = process;
  // These runtimes report the version of Node.js that they imitate.
  if ('bun' in versions || 'deno' in versions) return;
  if (Number.parseInt(versions.node) >= MIN_NODE_MAJOR) return;
  throw new RumeurError(
    'INVALID_STATE',
    `a peer needs Node.js ${MIN_NODE_MAJOR} or later, but this is v${versions.node}`,
    { hint: 'install a newer one from https://nodejs.org' },
  );
}
