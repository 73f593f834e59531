/**
 * `rumeur/tls`: verifies secure peers by fingerprint, for `rumeur/client` in Node.js. It is a separate export
 * so that browser bundles contain no Node.js code.
 *
 * @packageDocumentation
 */
export { trustFingerprint } from './security/server-verification/trust-fingerprint.js';
