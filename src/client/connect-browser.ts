/** `rumeur/client` under the export condition `browser`: the same client, without the code for Node.js. */
import type { ClusterDatabase } from './cluster/options.ts';
import { type ConnectArguments, openClient } from './open-client.ts';
import { BROWSER_PLATFORM } from './platform/browser-platform.ts';

export { RumeurError } from '../model/base/errors.ts';

export const connect = (...args: ConnectArguments): Promise<ClusterDatabase> =>
  openClient(BROWSER_PLATFORM, ...args);
