/** Opens a library `Connection` with the CLI's error hints and TLS settings. */
import { Connection } from '../src/client/connection.ts';
import type { Hints } from '../src/client/connection-errors.ts';
import { NODE_PLATFORM } from '../src/client/platform/node-platform.ts';
import { COMMAND_HANDSHAKE } from '../src/contract/client-handshake.ts';
import { io } from '../src/net/socket-io-client.cjs';
import type { SecureAccess } from './security/secure-access.ts';

/** The address of a peer. `access` is set if the connection uses TLS. */
export interface CliEndpoint {
  readonly url: string;
  readonly access?: SecureAccess | undefined;
}

const CREATE_TOKEN = 'rumeur <its config> token create app --grant "read,write *:*" --out app.token';

const HINTS: Hints = {
  tls: `pass --token-file (RUMEUR_TOKEN_FILE) and --fingerprint (RUMEUR_FINGERPRINT). To get them, run \`${CREATE_TOKEN}\` and \`rumeur <its config> fingerprint --cluster\` on a peer's machine. Neither is needed with the peer's own config`,
  token: `pass a valid token with --token-file (RUMEUR_TOKEN_FILE). To get one, run \`${CREATE_TOKEN}\` on a peer's machine. On that machine, you can pass the peer's config instead of a token. For an embedded peer without a config file, pass --token-file <dataDir>/keys/admin.token`,
  connectTimeout:
    'the peer may be suspended, overloaded or behind a firewall. To wait longer, increase --timeout',
  replyTimeout: 'the operation may still complete; retry, or increase --timeout',
};

/**
 * Creates a connection without opening it.
 * @param timeoutMs the timeout for connecting, and also for each reply
 */
export function createConnection(
  { url, access }: CliEndpoint,
  timeoutMs: number,
  { isLibrary = false } = {},
): Connection {
  // The cast is needed because the socket.io-client typings describe only the browser form of `agent`.
  const socket = access ? { agent: access.agent as never } : {};
  const getCredentials = () => ({ token: access?.token, ...(!isLibrary && COMMAND_HANDSHAKE) });
  // The cast is needed because socket.io-client has two builds, whose classes TypeScript treats as different
  // types.
  return new Connection(io as never, url, {
    timeoutMs,
    isLibrary,
    socket,
    getCredentials,
    hints: HINTS,
    platform: NODE_PLATFORM,
  });
}

/** Connects to a peer that has security off. @throws the errors of `Connection.open` */
export async function openConnection(url: string, timeoutMs: number): Promise<Connection> {
  const connection = createConnection({ url }, timeoutMs);
  await connection.open();
  return connection;
}
