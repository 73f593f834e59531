import { RumeurError, toRumeurError } from '../model/base/errors.ts';

/**
 * Returns the handler for `import(name).catch(rejectMissingDriver(name))`, which throws `CONFIG_INVALID`.
 * Load every optional dependency in that exact form, with a literal name. scripts/build/optional-imports.ts
 * rewrites it, so that a user's bundler accepts a package that is not installed.
 */
export const rejectMissingDriver =
  (name: string) =>
  (cause: unknown): never => {
    // The package may be installed, and lack a dependency or need a newer Node.js.
    const [reason = ''] = toRumeurError(cause).message.split('\n');
    throw new RumeurError('CONFIG_INVALID', `the package "${name}" cannot be loaded: ${reason}`, {
      hint: `run "npm install ${name}" where Rumeur is installed, then restart the process`,
      cause,
    });
  };

/**
 * Refuses a version of a library that would hang or give wrong results. The caller recognises that version by
 * its interface, because a bundled library has no package.json.
 */
export function createOldVersionError(name: string, minVersion: string): RumeurError {
  const message = `the installed version of "${name}" is too old: Rumeur needs ${minVersion} or later`;
  return new RumeurError('CONFIG_INVALID', message, { hint: `upgrade ${name}, then restart the process` });
}
