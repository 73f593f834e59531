import { ADDRCONFIG } from 'node:dns';
import { lookup } from 'node:dns/promises';
import { writeFile } from 'node:fs/promises';
import { isIPv6 } from 'node:net';
import { hostname } from 'node:os';
import { urlToHttpOptions } from 'node:url';
import type { Connection } from '../../src/client/connection.ts';
import { CONFIG_ID } from '../../src/model/placement/stored-names.ts';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.ts';
import { type Config, type ConfigInput, parseConfig } from '../../src/config/config.ts';
import { EnvironmentOverrides } from '../../src/config/environment.ts';
import { loadConfig } from '../../src/config/load-config.ts';
import { join } from '../../src/security/join.ts';
import type { JoinResult } from '../../src/model/security/join-result.ts';
import { toDiskError } from '../../src/storage/disk-errors.ts';
import { listBuckets } from '../import-export/list-buckets.ts';
import { parseInvitation } from '../../src/protocol/invitation.ts';
import { printDiagnostic, escapeControlCharacters, formatName } from '../output.ts';
import { findNextFreePort } from '../free-ports.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import type { CliSession } from '../cli-session.ts';
import { isLoopbackUrl } from '../../src/model/base/address-checks.ts';
import { DEFAULT_CONFIG_FILE } from '../find-default-config.ts';
import { withKeyring } from './with-keyring.ts';
import { isSecure } from '../../src/config/security-mode.ts';
import { FIRST_UNPRIVILEGED_PORT } from '../../src/net/http/listen-error.ts';

const IPV4_WILDCARD = '0.0.0.0';
const IPV6_WILDCARD = '::';
const DEFAULT_PORT = 3001;

export interface Redemption {
  readonly joined: JoinResult;
  /** Warnings and next steps for the user. */
  readonly remarks: readonly string[];
}

/**
 * Redeems an invitation for the peer that the config describes. If that peer is running, this function asks
 * it to redeem the invitation. If it is stopped, this function updates its keyring directly. If there is no
 * config, this function creates a new peer.
 * @throws RumeurError
 */
export async function redeemInvitation(
  cliSession: CliSession,
  invitation: string,
  merge: boolean,
): Promise<Redemption> {
  // Report a malformed invitation before creating files or contacting a peer.
  parseInvitation(invitation);
  if (!cliSession.hasPeer) return joinNewPeer(invitation, merge);
  const { isFromConfig, secureConfig } = await cliSession.target();
  if (isFromConfig && !secureConfig) throw securityOffError();
  try {
    return await joinRunningPeer(cliSession, invitation, merge);
  } catch (error) {
    const isStopped = toRumeurError(error).details?.['absent'] === true;
    if (!isStopped) throw error;
    // Only the config leads to the keyring of a stopped peer.
    if (!secureConfig) throw error;
  }
  const joined = await withKeyring(secureConfig, (keyring) =>
    join(keyring, invitation, secureConfig.cluster.name, merge),
  );
  return {
    joined,
    remarks: [
      ...listConfigDifferences(secureConfig.buckets, joined),
      `start it with: ${cliSession.self} start`,
    ],
  };
}

type Policies = Record<string, { readonly policy: string }>;

async function joinRunningPeer(
  cliSession: CliSession,
  invitation: string,
  merge: boolean,
): Promise<Redemption> {
  const client = await cliSession.connect({ hasSecret: true });
  const buckets = await listConfigBuckets(client);
  // Wait twice as long as usual, because the joining peer is itself waiting for the inviter. If the joining
  // peer's request to the inviter fails, the resulting error is more useful than a timeout in the CLI.
  const { value: joined } = await client.callWithin(2 * cliSession.options.timeoutMs, 'join', invitation, {
    merge,
  });
  return { joined, remarks: listConfigDifferences(buckets, joined) };
}

/** Omits the buckets that were created at run time, because the peers replicate their definitions. */
async function listConfigBuckets(client: Connection): Promise<Policies> {
  const buckets: Policies = {};
  const listed = await listBuckets(client);
  for (const label of listed.keys()) {
    const { id, name, policy } = (await client.call('showBucket', label, {})).value;
    if (id === CONFIG_ID) buckets[name] = { policy };
  }
  return buckets;
}

async function joinNewPeer(invitation: string, merge: boolean): Promise<Redemption> {
  const { url } = parseInvitation(invitation);
  const draft = await draftConfig(url);
  const config = await loadConfig(draft);
  if (!isSecure(config)) throw securityOffError();
  const expectedCluster = draft.cluster === undefined ? null : config.cluster.name;
  const joined = await withKeyring(config, (keyring) => join(keyring, invitation, expectedCluster, merge));
  const fullConfig = {
    cluster: joined.cluster,
    buckets: toBucketConfig(joined),
    ...draft,
    name: joined.name,
  };
  await writeFile(DEFAULT_CONFIG_FILE, `${JSON.stringify(fullConfig, null, 2)}\n`, {
    flag: 'wx',
    flush: true,
  }).catch((error: unknown) => Promise.reject(toDiskError(error, process.cwd())));
  const leaderBuckets = Object.entries(fullConfig.buckets ?? {}).filter(
    ([, { policy }]) => policy === 'leader',
  );
  const remarks = [
    ...leaderBuckets.map(
      ([name]) =>
        `${name} is a leader bucket, and joining does not make this peer a voter; ${PROGRAM_NAME} voters ${name} lists the voters`,
    ),
    `wrote ${DEFAULT_CONFIG_FILE}: ${formatName(joined.name)}, port ${config.port} on ${config.host}; start it from this directory with: ${PROGRAM_NAME} start`,
  ];
  return { joined, remarks };
}

/**
 * Builds the config of a new peer. Uses the inviter's port number if that port is free on this machine, so
 * that one firewall rule applies to all peers.
 */
async function draftConfig(url: string): Promise<ConfigInput> {
  const inviterPort = Number(new URL(url).port);
  const firstPort = inviterPort < FIRST_UNPRIVILEGED_PORT ? DEFAULT_PORT : inviterPort;
  const [shortHostname = 'peer'] = /^[\w-]{1,64}/.exec(hostname()) ?? [];
  const host = await chooseHost(url);
  return new EnvironmentOverrides(process.env, { isOnlySource: false }).applyTo({
    name: shortHostname,
    host,
    port: await findNextFreePort(firstPort, host),
    // Use a fixed directory instead of one named after the peer. The peer's name may change, and another
    // config on this machine may use the same name.
    dataDir: '.rumeur/rumeur',
  }) as ConfigInput;
}

/** If this machine reaches the inviter only over IPv6, the other peers will dial it over IPv6 too. */
async function chooseHost(inviterUrl: string): Promise<string> {
  const name = urlToHttpOptions(new URL(inviterUrl)).hostname ?? '';
  // If the name does not resolve, the join reports that.
  const addresses = await lookup(name, { all: true, hints: ADDRCONFIG }).catch(() => []);
  const isIpv6Only = addresses.length > 0 && addresses.every(({ address }) => isIPv6(address));
  return isIpv6Only ? IPV6_WILDCARD : IPV4_WILDCARD;
}

/** Returns the inviter's bucket configs, without settings that do not apply on this machine. */
function toBucketConfig({ buckets }: JoinResult): Config['buckets'] {
  try {
    const config = parseConfig({ port: 0, buckets }, "the inviting peer's buckets");
    const entries = Object.entries(config.buckets);
    return Object.fromEntries(entries.map(([name, bucket]) => [name, omitUnsafeVoters(bucket)]));
  } catch (error) {
    printDiagnostic(
      `${escapeControlCharacters(toRumeurError(error).message)}\nthese buckets are skipped: check that both peers run the same version`,
    );
    return {};
  }
}

/**
 * Drops the voter list if it contains a loopback address. The joining peer could mistake that address for its
 * own, and would then bootstrap the leader bucket a second time. A peer that expects only one voter could do
 * the same.
 */
function omitUnsafeVoters(bucket: Config['buckets'][string]): Config['buckets'][string] {
  const { voters, ...rest } = bucket;
  const listsLoopback = typeof voters === 'object' && voters.some(isLoopbackUrl);
  const expectsOneVoter = voters === 1;
  return listsLoopback || expectsOneVoter ? rest : bucket;
}

function listConfigDifferences(localBuckets: Policies, joined: JoinResult): string[] {
  const here = new Map(Object.entries(localBuckets));
  const there = new Map(Object.entries(toBucketConfig(joined)));
  const names = new Set([...there.keys(), ...here.keys()]);
  return [...names].flatMap((name) => {
    const localPolicy = here.get(name)?.policy ?? 'missing';
    const remotePolicy = there.get(name)?.policy ?? 'missing';
    if (localPolicy === remotePolicy) return [];
    return `bucket ${name} is ${localPolicy} here and ${remotePolicy} at ${formatName(joined.members[0] ?? joined.url)}: not replicated until "buckets" matches in both configs`;
  });
}

const securityOffError = (): RumeurError =>
  new RumeurError(
    'CONFIG_INVALID',
    'security is off at this peer: it has no key pair, so it cannot join a cluster',
    {
      hint: `in its config, set "host": "0.0.0.0" (RUMEUR_HOST) or set security.mode to "required" (RUMEUR_SECURITY_MODE). Then restart the peer if it is running. To create a new ${DEFAULT_CONFIG_FILE} instead, omit the config and unset PORT and RUMEUR_PORT. The invitation is still valid`,
    },
  );
