/**
 * Resolves a `dns:` or `dns+srv:` entry to peer URLs. The URLs contain IP addresses, which the Host header
 * check of every peer accepts.
 *
 * The queries bypass `getaddrinfo`, which cannot read SRV records or be cancelled, and which blocks a thread
 * that disk flushes need. This module therefore applies the search list itself, and ignores /etc/hosts.
 */
import { Resolver } from 'node:dns/promises';
import { readFile } from 'node:fs/promises';
import type { DnsPeers } from '../config/dns-peers.ts';
import { parsePeerUrl } from '../model/base/addresses.ts';
import { MAX_ADDRESSES } from '../protocol/limits.ts';
import { formatAuthority } from '../model/base/host-formats.ts';
import { QUERY_OPTIONS } from '../plumbing/host-lookup.ts';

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
  const resolveHost = async (name: string, peerPort: number): Promise<string[]> => {
    const found = await Promise.all([
      query(() => resolver.resolve4(name)),
      query(() => resolver.resolve6(name)),
    ]);
    const addresses = found.flat();
    return addresses.map((ip) => parsePeerUrl(formatAuthority(ip, peerPort)));
  };
  const resolveService = async (name: string): Promise<string[]> => {
    const records = await query(() => resolver.resolveSrv(name));
    const targets = records.filter((record) => record.name !== '' && record.port > 0);
    const lookups = targets.slice(0, MAX_ADDRESSES).map((target) => resolveHost(target.name, target.port));
    const found = await Promise.all(lookups);
    return found.flat();
  };
  signal.addEventListener('abort', cancel);
  try {
    for (const name of applySearchList(host, resolvConf)) {
      const urls = port === undefined ? await resolveService(name) : await resolveHost(name, port);
      const distinctUrls = [...new Set(urls)].sort();
      if (distinctUrls.length > 0) return distinctUrls.slice(0, MAX_ADDRESSES);
    }
  } finally {
    signal.removeEventListener('abort', cancel);
  }
  if (failures.length > 0) throw failures[0];
  return [];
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
