/**
 * Looks up the host names that peers and clients dial. Add `createDialOptions(signal)` to a socket's options.
 *
 * Node.js runs two calls of `getaddrinfo` at a time for the whole process, and cannot cancel them. Lookups that
 * may hang therefore run one at a time, which leaves a thread for the application. A name skips that queue if
 * a DNS query shows that it will not hang, so that a dead endpoint does not hide a healthy one. The addresses
 * always come from `getaddrinfo`.
 *
 * This module imports only types from Node.js, so that it builds for any target.
 */
import type { LookupFunction } from 'node:net';
import { MAX_RTT_MS } from '../model/base/supported-links.ts';

/** The longest supported round trip, with a margin. */
const ADDRESS_TIMEOUT_MS = 1.5 * MAX_RTT_MS;

export const QUERY_OPTIONS = { timeout: 2000, tries: 2 };
/** The error codes of a query to which no server has responded. */
const NO_ANSWER: ReadonlySet<unknown> = new Set(['ETIMEOUT', 'ECANCELLED']);

interface Lookup {
  readonly host: string;
  start(): void;
}

/** The lookups that have not started, oldest first. Each belongs to a dial that is still in progress. */
const queued = new Set<Lookup>();
/** The one running lookup that may hang. */
let running: Lookup | undefined;

/**
 * Returns the socket option for a name with several addresses. By default, Node.js abandons each address but the
 * last after 500 ms, which is less than a slow round trip.
 */
export function getAddressTimeout(): { autoSelectFamilyAttemptTimeout: number } {
  const processMs = globalThis.process.getBuiltinModule('net').getDefaultAutoSelectFamilyAttemptTimeout();
  return { autoSelectFamilyAttemptTimeout: Math.max(processMs, ADDRESS_TIMEOUT_MS) };
}

/** @param signal the end of the dial. It withdraws a lookup that has not started. */
export const createDialOptions = (signal: AbortSignal): { lookup: LookupFunction } => ({
  lookup: createLookup(signal),
  ...getAddressTimeout(),
});

function createLookup(signal: AbortSignal): LookupFunction {
  return (host, options, callback) => {
    if (signal.aborted) return;
    const start = (): void => {
      globalThis.process.getBuiltinModule('dns').lookup(host, options, (...result) => {
        if (running === lookup) startNext();
        callback(...result);
      });
    };
    const lookup = { host, start };
    queued.add(lookup);
    if (!running) {
      startNext();
      return;
    }
    signal.addEventListener('abort', () => queued.delete(lookup));
    void resolvesQuickly(host, signal).then((maySkip) => {
      if (maySkip && queued.delete(lookup)) start();
    });
  };
}

export const isLookupPending = (host: string): boolean =>
  [running, ...queued].some((lookup) => lookup?.host === host);

function startNext(): void {
  [running] = queued;
  if (!running) return;
  queued.delete(running);
  running.start();
}

/** Whether the name is `localhost`, or DNS has an address for it as it is written. The queries block no thread. */
async function resolvesQuickly(host: string, signal: AbortSignal): Promise<boolean> {
  if (host === 'localhost') return true;
  const { Resolver } = globalThis.process.getBuiltinModule('dns/promises');
  const resolver = new Resolver(QUERY_OPTIONS);
  signal.addEventListener('abort', () => resolver.cancel());
  const answers = await Promise.allSettled([resolver.resolve4(host), resolver.resolve6(host)]);
  const failures = answers.filter((answer) => answer.status === 'rejected');
  if (failures.some(({ reason }) => NO_ANSWER.has((reason as { code?: string }).code))) return false;
  return failures.length < answers.length;
}
