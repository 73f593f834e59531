import type { Server } from 'node:http';
import type { ConfigInput } from '../config/config.js';
import { configError } from '../config/config-errors.js';
import { describe } from '../contract/json.js';
import type { AttachedServerConfig } from './attached-server-config.js';

/** What `Peer.open` is given, as a config that any peer may have, and the server if there is one. @throws RumeurError `CONFIG_INVALID` */
export function extractServer(given: string | ConfigInput | AttachedServerConfig): {
  readonly config: string | ConfigInput;
  readonly server?: Server;
} {
  if (!hasServer(given)) return { config: given };
  const { server, ...config } = given;
  const problems = ['port', 'host']
    .filter((name) => name in config)
    .map((name) => ({ path: [name], text: 'found beside a server, which has its own' }));
  if (isServer(server) && problems.length === 0) {
    // A port of 0 would say that nobody wants the data to stay.
    return { server, config: { ...config, port: 0, storage: config.storage ?? 'disk' } };
  }
  if (!isServer(server)) {
    const text = `found ${describe(server)}, expected a server of node:http or node:https`;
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
