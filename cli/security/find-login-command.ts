import { basename } from 'node:path';
import type { Config } from '../../src/config/config.ts';
import { loadConfig } from '../../src/config/load-config.ts';
import { isSecure } from '../../src/config/security-mode.ts';
import { RumeurError } from '../../src/model/base/errors.ts';
import { quoteArgument } from '../../src/model/base/quote-argument.ts';
import { findDefaultConfig } from '../find-default-config.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import { findConfig } from '../target-peer.ts';

/**
 * Returns the command line that prints a login link for a secure peer, such as `node cli.js host1 console`.
 * Returns `undefined` if the config file alone does not lead to the peer, because another terminal may lack the
 * environment variables of this one.
 * @param argument the config as the user typed it
 */
export async function findLoginCommand(
  argument: string | undefined,
  running: Config,
): Promise<string | undefined> {
  const file = argument ?? findDefaultConfig();
  if (file === undefined || running.port === 0) return undefined;
  const path = findConfig(file);
  if (!(await describesPeer(path, running))) return undefined;
  if (argument === undefined) return `${PROGRAM_NAME} console`;
  // The login page shows the command only if it contains no path.
  const name = basename(argument);
  const shortest = name.endsWith('.json') && selects(name, path) ? name : argument;
  return `${PROGRAM_NAME} ${quoteArgument(shortest)} console`;
}

async function describesPeer(path: string, running: Config): Promise<boolean> {
  try {
    const config = await loadConfig(path);
    const fields = ['host', 'port', 'dataDir'] as const;
    return isSecure(config) && fields.every((field) => config[field] === running[field]);
  } catch (error) {
    if (error instanceof RumeurError) return false;
    throw error;
  }
}

function selects(name: string, path: string): boolean {
  try {
    return findConfig(name) === path;
  } catch (error) {
    if (error instanceof RumeurError) return false;
    throw error;
  }
}
