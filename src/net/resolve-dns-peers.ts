/**
 * Resolves a `dns:` or `dns+srv:` entry to peer URLs. The URLs contain IP addresses, which the Host header
 * check of every peer accepts.
 *
 * The queries bypass `getaddrinfo`, which cannot read SRV records or be cancelled, and which blocks a thread
 * that disk flushes need. This module therefore applies the search list itself, and ignores /etc/hosts.
 */
import { Resolver } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import type { DnsPeers } from '../config/dns-peers.js';
import { parsePeerUrl } from '../model/base/addresses.js';
import { MAX_ADDRESSES } from '../protocol/limits.js';

const QUERY_OPTIONS = { timeout: 2000, tries: 2 };
/** The error codes with which a server states that a name has no such records. */
const NO_RECORDS: ReadonlySet<unknown> = new Set(['ENOTFOUND', 'ENODATA']);

/**
 * Returns the sorted URLs. The list is empty if the name does not exist.
 * @throws the resolver's error if DNS gives no definite answer, or if `signal` aborts
 */
export async function resolvePeers({ host, port }: DnsPeers, signal: AbortSignal): Promise<string[]> {
  // Windows has no such file, and therefore no search list.
  const resolvConf = await readFile('/etc/resolv.conf', 'utf8').catch(() => '');
  const resolver = new Resolver(QUERY_OPTIONS);
  const cancel = (): void => resolver.cancel();
  const failures: unknown[] = [];
  const query = async <T>(send: () => Promise<T[]>): Promise<T[]> => {
    signal.throwIfAborted();
    return send().catch((error: unknown) => {
      if (!NO_RECORDS.has((error as NodeJS.ErrnoException).code)) failures.push(error);
      return [];
    });
  };
  const resolveHost = async (name: string, at: number): Promise<string[]> => {
    const found = await Promise.all([
      query(() => resolver.resolve4(name)),
      query(() => resolver.resolve6(name)),
    ]);
    return found.flat().map((ip) => parsePeerUrl(`${isIPv6(ip) ? `[${ip}]` : ip}:${at}`));
  };
  const resolveService = async (name: string): Promise<string[]> => {
    const targets = (await query(() => resolver.resolveSrv(name))).filter((one) => one.name && one.port > 0);
    const found = targets.slice(0, MAX_ADDRESSES).map((one) => resolveHost(one.name, one.port));
    return (await Promise.all(found)).flat();
  };
  signal.addEventListener('abort', cancel);
  try {
    for (const name of applySearchList(host, resolvConf)) {
      const urls = await (port === undefined ? resolveService(name) : resolveHost(name, port));
      if (urls.length > 0) return [...new Set(urls)].sort().slice(0, MAX_ADDRESSES);
    }
  } finally {
    signal.removeEventListener('abort', cancel);
  }
  if (failures.length > 0) throw failures[0];
  return [];
}

/** Returns the names to query, in order, by the `search`, `domain` and `ndots` rules of resolv.conf(5). */
export function applySearchList(host: string, resolvConf: string): string[] {
  if (host.endsWith('.')) return [host];
  const findLast = (pattern: RegExp): string | undefined => [...resolvConf.matchAll(pattern)].at(-1)?.[1];
  const domains = findLast(/^(?:search|domain)[ \t]([^#;\n]*)/gm)?.match(/[\w-][\w.-]*/g) ?? [];
  const ndots = Number(findLast(/^options\b.*\bndots:(\d+)/gm) ?? 1);
  const qualified = domains.map((domain) => `${host}.${domain}`);
  return host.split('.').length > ndots ? [host, ...qualified] : [...qualified, host];
}
