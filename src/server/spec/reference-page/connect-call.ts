import { CLIENTS_PATH, ATTACHED_PREFIX } from '../../../net/paths.js';

/** Returns the JavaScript call that connects a Socket.IO client to the peer whose HTTP API is at `url`. */
export function formatConnectCall(url: string): string {
  const origin = url.slice(0, -ATTACHED_PREFIX.length);
  // In `http://rumeur` the suffix is the host name.
  const isShared = url.endsWith(ATTACHED_PREFIX) && !origin.endsWith('/');
  return isShared ? `io("${origin}", { path: "${CLIENTS_PATH}" })` : `io("${url}")`;
}
