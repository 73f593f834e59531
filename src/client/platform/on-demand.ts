/**
 * Node.js loads this folder when it connects, and a browser only after a failure. The folder imports only
 * types from elsewhere, so that it builds for any target and does not split the client into more chunks.
 */
export { explainBrowserFailure } from './browser-failure.js';
export { NODE_PLATFORM } from './node-platform.js';
