import { RumeurError } from '../../model/base/errors.ts';

export const FIRST_UNPRIVILEGED_PORT = 1024;
const RESERVED_PORT_HINT =
  'the system reserves this port, as Windows does for Hyper-V, WSL and Docker: choose another port in the config, or pass --port 0 to the demo';

/** Converts a `listen` error to a `RumeurError` with a hint. */
export function listenError(error: Error, host: string, port: number): RumeurError {
  const code = 'code' in error ? error.code : undefined;
  switch (code) {
    case 'EADDRINUSE':
      return new RumeurError('IN_USE', `port ${port} on ${host} is already in use`, {
        hint: 'stop the process that listens there, or choose another port in the config. To share one peer, call openShared() with the same dataDir in every process',
        cause: error,
      });
    case 'EACCES':
      return new RumeurError('CONFIG_INVALID', `no permission to listen on port ${port} of ${host}`, {
        hint: port < FIRST_UNPRIVILEGED_PORT ? 'choose a port from 1024 to 65535' : RESERVED_PORT_HINT,
        cause: error,
      });
    case 'ENOTFOUND':
    case 'EAI_AGAIN':
      return new RumeurError('CONFIG_INVALID', `the host name ${JSON.stringify(host)} cannot be resolved`, {
        hint: 'set "host" to 127.0.0.1, 0.0.0.0 or a name of this machine',
        cause: error,
      });
    case 'EADDRNOTAVAIL':
      return new RumeurError('CONFIG_INVALID', `${host} is not an address of this machine`, {
        hint: 'set "host" to 127.0.0.1, 0.0.0.0 or an address of this machine',
        cause: error,
      });
    default:
      return new RumeurError('INTERNAL', `cannot listen on port ${port} of ${host}: ${error.message}`, {
        cause: error,
      });
  }
}
