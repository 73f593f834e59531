// The `edge-light` condition of every entry point that needs Node.js.
//
// An export throws when it is called, not when it is imported: Next.js also compiles instrumentation.js
// for the Edge runtime, even if the application uses Rumeur only behind a runtime check.
import { RumeurError } from '../../src/model/base/errors.ts';

export { sessionFromCookie } from '../../src/client/sessions/session-cookie.ts';
export { VERSION } from '../../src/model/base/package-version.ts';
export { escapeSubject } from '../../src/model/security/escape-subject.ts';
export { RumeurError };

const HINT = "use the Node.js runtime: replace middleware.js with proxy.js, and remove `runtime = 'edge'`";

function refuse(name: string): () => never {
  // Unlike an arrow function, this one also runs with `new`.
  return function () {
    // Next.js does not always print the hint, so the message repeats it.
    const message = `Rumeur's ${name} cannot run in the Edge runtime; ${HINT}`;
    throw new RumeurError('INVALID_STATE', message, { hint: HINT });
  };
}

export const Peer = { open: refuse('Peer.open') };
export const configFromEnv = refuse('configFromEnv');
export const openShared = refuse('openShared');
export const createCacheHandler = refuse('createCacheHandler');
export const createUseCacheHandler = refuse('createUseCacheHandler');
export const createAdapter = refuse('createAdapter');
export const createRateLimitStore = refuse('createRateLimitStore');
export const RateLimiter = refuse('RateLimiter');
export const RumeurRateLimitStore = refuse('RumeurRateLimitStore');
export const RumeurSessionStore = refuse('RumeurSessionStore');
export const RumeurStore = refuse('RumeurStore');
export const rumeurDriver = refuse('rumeurDriver');
export const trustFingerprint = refuse('trustFingerprint');
export const getConnector = refuse('getConnector');
export const listConnectors = refuse('listConnectors');
export const listDeadLetters = refuse('listDeadLetters');
export const pauseConnector = refuse('pauseConnector');
export const removeConnector = refuse('removeConnector');
export const resumeConnector = refuse('resumeConnector');
export const resyncConnector = refuse('resyncConnector');
export const retryDeadLetters = refuse('retryDeadLetters');
export const runConnector = refuse('runConnector');
export const verifyConnector = refuse('verifyConnector');
