/** Where a client finds a peer. */
export { CLIENTS_PATH, parsePeerUrl } from '../model/base/url.js';
