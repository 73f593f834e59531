/** `rumeur/client` under the export condition `browser`: the same client, without the code for Node.js. */
import type { ClusterDatabase } from './cluster/options.js';
import { type ConnectArguments, openClient } from './open-client.js';
import { BROWSER_PLATFORM } from './platform/browser-platform.js';

export { RumeurError } from '../model/base/errors.js';

export const connect = (...args: ConnectArguments): Promise<ClusterDatabase> =>
  openClient(BROWSER_PLATFORM, ...args);
