import type { ErrorBody } from '../../model/base/errors.ts';
import type { FailedAttempt } from './socket-internals.ts';
import { tryParseJson } from '../../model/base/is-json.ts';

const HTTP_FORBIDDEN = 403;
const HTTP_TOO_MANY_REQUESTS = 429;
const HTTP_SERVER_ERROR = 500;
/** The error code of Engine.IO for a request that `allowRequest` has refused. */
const ENGINE_IO_FORBIDDEN = 4;

/** The fields that a body with the status 403 may have. */
interface Refusal {
  readonly code?: unknown;
  readonly details?: { readonly check?: unknown } | null;
}

/** Explains an attempt to connect that ended with an HTTP response. */
export function explainHttpFailure(attempt: FailedAttempt): ErrorBody {
  const { url, status } = attempt;
  if (status === HTTP_FORBIDDEN) return explainForbidden(attempt);
  if (status === HTTP_TOO_MANY_REQUESTS) {
    return {
      code: 'RATE_LIMITED',
      message: `${url} has received too many connection attempts from this address`,
      hint: 'wait a few seconds',
    };
  }
  const reason = status >= HTTP_SERVER_ERROR ? 'the peer is not ready' : 'the server is not a Rumeur peer';
  return { code: 'PEER_UNREACHABLE', message: `cannot reach ${url}: ${reason} (HTTP ${status})` };
}

function parseRefusal(body: string): Refusal {
  // A proxy or another kind of server may not respond with JSON.
  return Object(tryParseJson(body)) as Refusal;
}

function explainForbidden({ url, body, tlsHint }: FailedAttempt): ErrorBody {
  const { code, details } = parseRefusal(body);
  if (code === ENGINE_IO_FORBIDDEN) {
    return {
      code: 'OVERLOADED',
      message: `${url} is stopping, or has too many clients`,
      hint: 'try again later, or use another peer',
    };
  }
  if (details?.check === 'tls') {
    // The client has used TLS, so a proxy must have terminated it.
    const isBehindProxy = url.startsWith('https:');
    return {
      code: 'FORBIDDEN',
      message: `${url} is a secure peer, and accepts remote clients only over TLS`,
      hint: isBehindProxy
        ? 'add the proxy to the peer\'s "trustedProxies", and make the proxy send X-Forwarded-Proto and X-Forwarded-For'
        : (tlsHint ?? 'connect with https://, a token and tls.ca'),
    };
  }
  if (details?.check === 'origin') {
    return {
      code: 'FORBIDDEN',
      message: `${url} does not accept this origin`,
      hint: "add the origin of the web page to allowedOrigins in the peer's config",
    };
  }
  return {
    code: 'FORBIDDEN',
    message: `${url} does not accept this host name`,
    hint: 'use an address of the peer, or add the host name to allowedHosts in its config',
  };
}
