import type { Connection } from '../src/client/connection.ts';
import { waitAtMost } from '../src/plumbing/async/abort.ts';
import { RumeurError, toRumeurError } from '../src/model/base/errors.ts';
import { type CliEndpoint, createConnection } from './connection.ts';

/** How long an endpoint may take before the next one is tried in parallel (RFC 8305, section 5). */
const ATTEMPT_DELAY_MS = 250;

/**
 * Tries the endpoints in order, and returns the first connection that opens.
 * @throws the errors of `Connection.open`, if all endpoints fail
 */
export async function openFirst(endpoints: readonly CliEndpoint[], timeoutMs: number): Promise<Connection> {
  const connections: Connection[] = [];
  const attempts: Promise<Connection>[] = [];
  for (const endpoint of endpoints) {
    const connection = createConnection(endpoint, timeoutMs);
    const attempt = connection.open().then(() => connection);
    connections.push(connection);
    attempts.push(attempt);
    // The wait ends early when this attempt fails, or when any attempt succeeds.
    const anySuccess = Promise.any(attempts);
    const outcome = Promise.race([attempt, anySuccess]).catch(() => undefined);
    await waitAtMost(outcome, ATTEMPT_DELAY_MS);
    if (connections.some(({ isOpen }) => isOpen)) break;
  }
  const first = await Promise.any(attempts).catch((thrown: unknown) => {
    const { errors } = thrown as AggregateError;
    throw combineErrors(errors.map(toRumeurError));
  });
  for (const connection of connections) {
    if (connection !== first) connection.close();
  }
  return first;
}

/** Combines all failures. It prefers any code to `PEER_UNREACHABLE`, because the user must then act. */
function combineErrors(errors: readonly RumeurError[]): unknown {
  const cause = errors.find(({ code }) => code !== 'PEER_UNREACHABLE') ?? errors[0];
  if (!cause || errors.length === 1) return cause;
  const reasons = errors.map(({ message }) => message).join('; ');
  const message = `all ${errors.length} endpoints failed: ${reasons}`;
  return new RumeurError(cause.code, message, { cause, hint: cause.hint });
}
