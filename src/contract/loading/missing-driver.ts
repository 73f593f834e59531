import { RumeurError } from '../../model/base/errors.js';

/**
 * Returns the handler for `import(name).catch(rejectMissingDriver(name))`, which throws `CONFIG_INVALID`.
 * Load every optional dependency in that exact form, with a literal name. scripts/optional-imports.mjs
 * rewrites it, so that a user's bundler accepts a package that is not installed.
 */
export const rejectMissingDriver =
  (name: string) =>
  (cause: unknown): never => {
    throw new RumeurError('CONFIG_INVALID', `the package "${name}" cannot be loaded`, {
      hint: `run "npm install ${name}" where Rumeur is installed, then restart the process`,
      cause,
    });
  };
