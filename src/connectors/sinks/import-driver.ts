import { RumeurError } from '../../model/base/errors.js';

/** Loads the client package of a sink, which is an optional dependency. @throws `DRIVER_MISSING` */
export async function importDriver<T>(name: string, load: () => Promise<T>): Promise<T> {
  try {
    return await load();
  } catch (cause) {
    throw new RumeurError('DRIVER_MISSING', `the package "${name}" cannot be loaded`, {
      hint: `run "npm install ${name}" where Rumeur is installed, then restart the runner`,
      cause,
    });
  }
}
