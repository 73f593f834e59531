import type { Server } from 'node:http';
import type { ConfigInput } from '../config/config.js';
import { configError } from '../config/config-errors.js';
import { describeType } from '../contract/json-validation.js';
import type { AttachedServerConfig } from './attached-server-config.js';

/**
 * Splits the argument of `Peer.open` into a plain config and the optional shared server.
 * @throws RumeurError `CONFIG_INVALID`
 */
export function extractServer(given: string | ConfigInput | AttachedServerConfig): {
  readonly config: string | ConfigInput;
  readonly server?: Server;
} {
  if (!hasServer(given)) return { config: given };
  const { server, ...config } = given;
  const problems = ['port', 'host']
    .filter((name) => name in config)
    .map((name) => ({
      path: [name],
      text: 'not allowed together with the "server" option, which has its own host and port',
    }));
  if (isServer(server) && problems.length === 0) {
    // Set `storage` explicitly, because port 0 would otherwise default to memory storage.
    return { server, config: { ...config, port: 0, storage: config.storage ?? 'disk' } };
  }
  if (!isServer(server)) {
    const text = `found ${describeType(server)}, expected a server of node:http or node:https`;
    problems.push({ path: ['server'], text });
  }
  throw configError('the config', problems);
}

const hasServer = (given: string | ConfigInput | AttachedServerConfig): given is AttachedServerConfig =>
  'server' in (Object(given) as object);

const isServer = (given: unknown): given is Server => {
  const { address, listening } = Object(given) as Partial<Server>;
  return typeof address === 'function' && typeof listening === 'boolean';
};
