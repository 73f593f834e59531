import type { Server } from 'node:http';
import type { ConfigInput } from '../config/config.ts';
import { configError } from '../config/config-errors.ts';
import { describeType } from '../plumbing/describe-type.ts';
import type { AttachedServerConfig } from './attached-server-config.ts';

/**
 * Splits the argument of `Peer.open` into a plain config and the optional shared server.
 * @throws RumeurError `CONFIG_INVALID`
 */
export function extractServer(input: string | ConfigInput | AttachedServerConfig): {
  readonly config: string | ConfigInput;
  readonly server?: Server;
} {
  if (!hasServer(input)) return { config: input };
  const { server, ...config } = input;
  const problems = ['port', 'host']
    .filter((name) => name in config)
    .map((name) => ({
      path: [name],
      text: 'not allowed together with the "server" option, which has its own host and port',
    }));
  if (!isServer(server)) {
    const text = `found ${describeType(server)}, expected a server of node:http or node:https`;
    throw configError('the config', [...problems, { path: ['server'], text }]);
  }
  if (problems.length > 0) throw configError('the config', problems);
  // Set `storage` explicitly, so that a temporary peer also keeps its data in `.rumeur/peer`.
  return { server, config: { ...config, port: 0, storage: config.storage ?? 'disk' } };
}

// In both checks, `Object()` prevents an exception if the input is a string, `null` or another primitive.
const hasServer = (input: string | ConfigInput | AttachedServerConfig): input is AttachedServerConfig =>
  'server' in (Object(input) as object);

const isServer = (input: unknown): input is Server => {
  const { address, listening } = Object(input) as Partial<Server>;
  return typeof address === 'function' && typeof listening === 'boolean';
};
