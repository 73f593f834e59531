import { RumeurError } from '../model/base/errors.ts';

/** The shape of `process.env`. */
export type EnvironmentVariables = Readonly<Record<string, string | undefined>>;

/**
 * `node --env-file` reads every file as UTF-8, and takes a byte order mark for a part of the first name.
 * Returns that variable under its intended name, unless this one is already set.
 * @throws RumeurError `CONFIG_INVALID` if the file was in UTF-16, of which Node.js keeps only two invalid characters
 */
export function findMarkedVariables(variables: EnvironmentVariables): EnvironmentVariables {
  const repaired: Record<string, string | undefined> = {};
  for (const [name, text] of Object.entries(variables)) {
    if (name.startsWith('\uFFFD\uFFFD')) {
      throw new RumeurError('CONFIG_INVALID', 'Node.js cannot read an env file in UTF-16', {
        hint: 'save the file as UTF-8',
      });
    }
    const intended = /^\uFEFF(?:export )?\s*(\w+)$/.exec(name)?.[1];
    if (intended !== undefined) repaired[intended] = variables[intended] ?? text;
  }
  return repaired;
}
