import { RumeurError } from '../../model/base/errors.js';

/**
 * Returns the handler for `import(name).catch(...)`, which throws `DRIVER_MISSING`. Keep that exact form,
 * because a user's bundler otherwise fails if the optional package is not installed.
 */
export const rejectMissingDriver =
  (name: string) =>
  (cause: unknown): never => {
    throw new RumeurError('DRIVER_MISSING', `the package "${name}" cannot be loaded`, {
      hint: `run "npm install ${name}" where Rumeur is installed, then restart the runner`,
      cause,
    });
  };
