/** Collects the facts that `doctor` checks. All I/O of the command is in this file. It changes no data. */
import { X509Certificate } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { readFile } from 'node:fs/promises';
import { connect, createServer } from 'node:net';
import { dirname } from 'node:path';
import { getCopyRule } from '../../src/config/copy-rule.ts';
import type { Config } from '../../src/config/config.ts';
import { type DnsPeers, isDnsEntry, parseDnsEntry } from '../../src/config/dns-peers.ts';
import { EnvironmentOverrides } from '../../src/config/environment.ts';
import type { ClusterStatus } from '../../src/contract/schemas/diagnostics.ts';
import type { DnsStatus, PeerInfo, Status } from '../../src/contract/schemas/status.ts';
import { chooseShownUrl, isSameAddress, isWildcardHost } from '../../src/model/base/address-checks.ts';
import { type RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { createDialFailure, type DialFailure } from '../../src/model/links/dial-failures.ts';
import { describeDialFailure } from '../../src/net/disconnect-reasons.ts';
import { listenError } from '../../src/net/http/listen-error.ts';
import { resolvePeers } from '../../src/net/resolve-dns-peers.ts';
import { listOwnAddresses } from '../../src/security/ensure-own-certificate.ts';
import { CHECKUP_TIMEOUT_MS } from '../../src/services/diagnostics/checkup.ts';
import { type DiskCheckup, measureDisk } from '../../src/services/diagnostics/measure-disk.ts';
import { checkStoreOpens } from '../../src/storage/offline-maintenance.ts';
import { parsePemKeys } from '../../src/security/jwt/public-keys.ts';
import { fetchClusterStatus } from '../cluster-status.ts';
import type { CliSession } from '../cli-session.ts';
import { buildLocalUrl } from '../target-peer.ts';
import { checkDataDir } from '../../src/storage/open-store.ts';
import { createDialOptions } from '../../src/plumbing/host-lookup.ts';
import { decodeLeniently } from '../../src/plumbing/decode-text.ts';

const HTTP_PORT = 80;
const HTTPS_PORT = 443;

export interface Facts {
  /** In milliseconds since 1970. */
  readonly now: number;
  /** The start of a command line that targets the same peer. */
  readonly command: string;
  /** Absent if the config is invalid, or if the command has only a URL. */
  readonly local?: LocalFacts;
  readonly configError?: RumeurError;
  readonly running?: RunningFacts;
  /** Why `running` is absent. */
  readonly statusError?: RumeurError;
  /** Present if there is a config, but the peer does not respond. */
  readonly stopped?: StoppedFacts;
}

interface LocalFacts {
  readonly config: Config;
  readonly variableWarnings: readonly string[];
  /** The credential files that the config names. Certificates have `expiresAt`. */
  readonly files: readonly { setting: string; error?: string; expiresAt?: number }[];
}

export interface RunningFacts {
  readonly status: Status;
  readonly cluster: ClusterStatus;
  readonly peers: readonly PeerInfo[];
}

export type DnsEntry = Omit<DnsStatus, 'resolvedAt'>;

interface StoppedFacts extends DiskCheckup {
  readonly dns: readonly DnsEntry[];
  readonly listenError: RumeurError | undefined;
  readonly storeError: RumeurError | undefined;
  /** The configured peers. `error` is absent if the address accepts a TCP connection. */
  readonly seeds: readonly { url: string; failure?: DialFailure }[];
}

/** @throws RumeurError `ARGUMENT_INVALID` if the command line names no peer, or an invalid URL */
export async function gatherFacts(cliSession: CliSession): Promise<Facts> {
  const base = { now: Date.now(), command: cliSession.command };
  let local: LocalFacts | undefined;
  try {
    const { isFromConfig } = await cliSession.target();
    if (isFromConfig) local = await readLocalFacts(await cliSession.config());
  } catch (thrown) {
    const configError = toRumeurError(thrown);
    if (configError.code !== 'CONFIG_INVALID') throw configError;
    return { ...base, configError };
  }
  try {
    const client = await cliSession.connect();
    const cluster = await fetchClusterStatus(client, { checkup: true });
    const { value } = await client.call('status', {});
    const status = { ...value, url: chooseShownUrl(value.url, client.url) };
    const { value: peers } = await client.call('getPeers', {});
    return { ...base, ...(local && { local }), running: { status, cluster, peers } };
  } catch (thrown) {
    const statusError = toRumeurError(thrown);
    if (!local) return { ...base, statusError };
    return { ...base, statusError, local, stopped: await readStoppedFacts(local.config) };
  }
}

async function readLocalFacts(config: Config): Promise<LocalFacts> {
  const { tls, cluster, security } = config;
  const paths = {
    'tls.certFile': tls.certFile,
    'tls.caFile': tls.caFile,
    'tls.keyFile': tls.keyFile,
    'cluster.secretFile': cluster.secretFile,
    'security.jwt.keyFile': security.jwt?.keyFile,
  };
  const files: LocalFacts['files'][number][] = [];
  for (const [setting, path] of Object.entries(paths)) {
    if (path === undefined) continue;
    try {
      const text = decodeLeniently(await readFile(path));
      if (setting === 'security.jwt.keyFile') parsePemKeys(text);
      // A chain expires when any of its certificates does.
      if (setting === 'tls.certFile') files.push({ setting, expiresAt: Math.min(...listExpiries(text)) });
      // A bundle of CAs may keep an old CA beside its successor.
      if (setting === 'tls.caFile') files.push({ setting, expiresAt: Math.max(...listExpiries(text)) });
    } catch (error) {
      files.push({ setting, error: toRumeurError(error).message });
    }
  }
  return {
    config,
    files,
    variableWarnings: new EnvironmentOverrides(process.env, { isOnlySource: false }).warnings,
  };
}

function listExpiries(pem: string): number[] {
  const blocks = pem.match(/-----BEGIN CERTIFICATE-----[^-]+-----END CERTIFICATE-----/g) ?? [pem];
  return blocks.map((block) => Date.parse(new X509Certificate(block).validTo));
}

async function readStoppedFacts(config: Config): Promise<StoppedFacts> {
  const listenError = await tryListening(config.host, config.port);
  const dnsEntries = config.peers.flatMap((entry) => parseDnsEntry(entry) ?? []);
  const dns = await Promise.all(dnsEntries.map(resolveEntry));
  const seeds = await Promise.all(listSeedUrls(config, dns).map(dialSeed));
  const network = { listenError, dns, seeds };
  if (config.storage === 'memory') return { ...network, storeError: undefined };
  // A peer that holds the port may be writing to the store, which would then look corrupt.
  const storeError = listenError?.code === 'IN_USE' ? undefined : await tryOpeningStore(config);
  const diskCheckup = await measureDataDir(config.dataDir);
  return { ...network, storeError, ...diskCheckup };
}

/** Lists the distinct addresses of the configured peers, except those of this peer. */
function listSeedUrls({ host, port, peers, advertise }: Config, dns: readonly DnsEntry[]): string[] {
  const ownHosts = isWildcardHost(host) ? [host, ...listOwnAddresses()] : [host];
  const ownUrls = ownHosts.map((address) => buildLocalUrl(address, port));
  const isOwn = (url: string): boolean => url === advertise || ownUrls.some((own) => isSameAddress(url, own));
  const listed = peers.filter((entry) => !isDnsEntry(entry));
  const resolved = dns.flatMap(({ addresses }) => addresses);
  const urls = new Set([...listed, ...resolved]);
  return [...urls].filter((url) => !isOwn(url));
}

async function tryOpeningStore(config: Config): Promise<RumeurError | undefined> {
  const { dataDir, cluster, buckets } = config;
  try {
    await checkDataDir(dataDir, getCopyRule(config));
    await checkStoreOpens(dataDir, { cluster: cluster.name, buckets });
    return undefined;
  } catch (error) {
    return toRumeurError(error);
  }
}

async function measureDataDir(dataDir: string): Promise<DiskCheckup> {
  // The peer creates a missing data directory in its nearest existing parent.
  let directory = dataDir;
  while (!existsSync(directory) && directory !== dirname(directory)) directory = dirname(directory);
  const checkup = await measureDisk(directory);
  if (directory === dataDir || !checkup.disk) return checkup;
  // The files in a parent are not the peer's.
  return { disk: { ...checkup.disk, usedBytes: 0 } };
}

async function tryListening(host: string, port: number): Promise<RumeurError | undefined> {
  const server = createServer().listen(port, host);
  try {
    await once(server, 'listening');
    return undefined;
  } catch (error) {
    return listenError(error as Error, host, port);
  } finally {
    server.close();
  }
}

async function resolveEntry(peers: DnsPeers): Promise<DnsEntry> {
  const name = peers.entry;
  try {
    const addresses = await resolvePeers(peers, AbortSignal.timeout(2 * CHECKUP_TIMEOUT_MS));
    return { name, addresses, ...(addresses.length === 0 && { error: 'the name has no records' }) };
  } catch (error) {
    return { name, addresses: [], error: toRumeurError(error).message };
  }
}

async function dialSeed(url: string): Promise<StoppedFacts['seeds'][number]> {
  const { hostname, port, protocol } = new URL(url);
  const signal = AbortSignal.timeout(CHECKUP_TIMEOUT_MS);
  const defaultPort = protocol === 'https:' ? HTTPS_PORT : HTTP_PORT;
  // A URL has brackets around an IPv6 address.
  const address = hostname.replace(/^\[|\]$/g, '');
  const socket = connect({ port: Number(port) || defaultPort, host: address, ...createDialOptions(signal) });
  try {
    await once(socket, 'connect', { signal });
    return { url };
  } catch (error) {
    return { url, failure: signal.aborted ? createDialFailure('timeout') : describeDialFailure(error) };
  } finally {
    socket.destroy();
  }
}
