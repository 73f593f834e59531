/**
 * Looks up the host names that peers and clients dial. Add `createDialOptions(signal)` to a socket's options.
 *
 * Node.js runs two calls of `getaddrinfo` at a time for the whole process, and cannot cancel them. Lookups that
 * may hang therefore run one at a time, which leaves a thread for the application. A name skips that queue if
 * the hosts file or a DNS query shows that it will not hang. The addresses always come from `getaddrinfo`.
 *
 * This module imports only types from Node.js, so that it builds for any target.
 */
import type { LookupFunction } from 'node:net';
import { MAX_RTT_MS } from '../model/base/supported-links.ts';

/** The longest supported round trip, with a margin. */
const ADDRESS_TIMEOUT_MS = 1.5 * MAX_RTT_MS;

export const QUERY_OPTIONS = { timeout: 2000, tries: 2 };
/** The error codes with which a server states that a name has no such records. */
export const NO_RECORDS: ReadonlySet<unknown> = new Set(['ENOTFOUND', 'ENODATA']);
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

/** Whether the hosts file or DNS has an address for the name. These queries block no thread. */
async function resolvesQuickly(host: string, signal: AbortSignal): Promise<boolean> {
  const { process } = globalThis;
  // Windows has neither file.
  const read = (path: string): Promise<string> =>
    process
      .getBuiltinModule('fs/promises')
      .readFile(path, 'utf8')
      .catch(() => '');
  const [hosts, resolvConf] = await Promise.all([read('/etc/hosts'), read('/etc/resolv.conf')]);
  const listed = hosts.toLowerCase().replace(/#.*/g, '').split(/\s+/);
  if (host === 'localhost' || listed.includes(host)) return true;
  const { Resolver } = process.getBuiltinModule('dns/promises');
  const resolver = new Resolver(QUERY_OPTIONS);
  signal.addEventListener('abort', () => resolver.cancel());
  for (const name of applySearchList(host, resolvConf)) {
    if (signal.aborted) return false;
    const answers = await Promise.allSettled([resolver.resolve4(name), resolver.resolve6(name)]);
    const failures = answers.filter((answer) => answer.status === 'rejected');
    if (failures.some(({ reason }) => NO_ANSWER.has((reason as { code?: string }).code))) return false;
    if (failures.length < answers.length) return true;
  }
  return false;
}

/** Captures the rest of a `search` or `domain` line, up to a comment. */
const SEARCH_LINE = /^(?:search|domain)[ \t]([^#;\n]*)/gm;
const DOMAIN_NAME = /[\w-][\w.-]*/g;
/** Captures the number in `options ndots:5`. */
const NDOTS_OPTION = /^options\b.*\bndots:(\d+)/gm;

function findLastCapture(text: string, pattern: RegExp): string | undefined {
  const lastMatch = [...text.matchAll(pattern)].at(-1);
  return lastMatch?.[1];
}

/** Returns the names to query, in order, by the `search`, `domain` and `ndots` rules of resolv.conf(5). */
export function applySearchList(host: string, resolvConf: string): string[] {
  if (host.endsWith('.')) return [host];
  const searchList = findLastCapture(resolvConf, SEARCH_LINE) ?? '';
  const domains = searchList.match(DOMAIN_NAME) ?? [];
  const ndots = Number(findLastCapture(resolvConf, NDOTS_OPTION) ?? 1);
  const qualified = domains.map((domain) => `${host}.${domain}`);
  const dots = host.split('.').length - 1;
  return dots >= ndots ? [host, ...qualified] : [...qualified, host];
}
