import { RumeurError } from '../model/base/errors.ts';

/** A test keeps them equal to `engines.node` in package.json. */
const MIN_NODE_MAJOR = 26;
const MIN_NODE_MINOR = 7;

/**
 * Call it first in each function that starts a peer. An older Node.js loads the library, and fails only later.
 * @throws RumeurError `INVALID_STATE`
 */
export function checkRuntime(): void {
  const { versions } = process;
  // These runtimes report the version of Node.js that they imitate.
  if ('bun' in versions || 'deno' in versions) return;
  const [major = 0, minor = 0] = versions.node.split('.').map(Number);
  if (major > MIN_NODE_MAJOR) return;
  if (major === MIN_NODE_MAJOR && minor >= MIN_NODE_MINOR) return;
  throw new RumeurError(
    'INVALID_STATE',
    `a peer needs Node.js ${MIN_NODE_MAJOR}.${MIN_NODE_MINOR} or later, but this is v${versions.node}`,
    { hint: 'install a newer one from https://nodejs.org' },
  );
}
