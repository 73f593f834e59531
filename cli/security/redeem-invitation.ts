import { writeFile } from 'node:fs/promises';
import { hostname } from 'node:os';
import { RumeurError, toRumeurError } from '../../src/model/base/errors.js';
import { type Config, type ConfigInput, parseConfig } from '../../src/config/config.js';
import { EnvironmentOverrides } from '../../src/config/environment.js';
import { loadConfig } from '../../src/config/load-config.js';
import { join } from '../../src/security/join.js';
import type { JoinResult } from '../../src/model/security/join-result.js';
import { toDiskError } from '../../src/storage/disk-errors.js';
import { parseInvitation } from '../../src/protocol/invitation.js';
import { printDiagnostic, escapeControlCharacters, formatName } from '../output.js';
import { findNextFreePort } from '../free-ports.js';
import { PROGRAM_NAME } from '../program-name.js';
import type { CliSession } from '../session.js';
import { isOnLoopback } from '../target-peer.js';
import { DEFAULT_CONFIG_FILE } from '../default-config.js';
import { withKeyring } from './keyring.js';
import { isSecure } from '../../src/config/security-mode.js';

const [ANYWHERE, DEFAULT_PORT] = ['0.0.0.0', 3001];

export interface Redemption {
  readonly joined: JoinResult;
  /** What is left for the user to do, or to know. */
  readonly remarks: readonly string[];
}

/** By the peer where it runs, else in its place, else for one that is yet to be. @throws RumeurError */
export async function redeemInvitation(session: CliSession, invitation: string): Promise<Redemption> {
  // A mistake in copying is told before anything is made or asked.
  parseInvitation(invitation);
  if (!session.hasPeer) return joinNewPeer(invitation);
  const { isOwn, secureConfig } = await session.target();
  if (isOwn && !secureConfig) throw securityOffError();
  try {
    return await joinRunningPeer(session, invitation);
  } catch (error) {
    if (!secureConfig || toRumeurError(error).details?.['absent'] !== true) throw error;
  }
  const joined = await withKeyring(secureConfig, (keyring) =>
    join(keyring, invitation, secureConfig.cluster.name),
  );
  return {
    joined,
    remarks: [...listConfigDifferences(secureConfig.buckets, joined), `start it with: ${session.self} start`],
  };
}

async function joinRunningPeer(session: CliSession, invitation: string): Promise<Redemption> {
  const client = await session.connect({ hasSecret: true });
  const buckets = (await client.call('buckets', {})).value as Config['buckets'];
  // The peer waits for the other one in its turn, and has more to say than that the time is up.
  const joined = (await client.callWithin(2 * session.options.timeoutMs, 'join', invitation, {}))
    .value as JoinResult;
  return { joined, remarks: listConfigDifferences(buckets, joined) };
}

async function joinNewPeer(invitation: string): Promise<Redemption> {
  const { url, key } = parseInvitation(invitation);
  const draft = await draftConfig(url);
  const config = await loadConfig(draft);
  if (!isSecure(config)) throw securityOffError();
  const joined = await withKeyring(config, (keyring) => {
    const { state } = keyring.register;
    if (state.members.size > 0 && !state.isMember(key))
      throw new RumeurError(
        'IN_USE',
        `${config.dataDir} is left of a member of other peers, who would come along`,
        {
          hint: 'delete it, or join in another folder: the invitation is still good',
        },
      );
    return join(keyring, invitation, draft.cluster === undefined ? null : config.cluster.name);
  });
  const whole = { cluster: joined.cluster, buckets: toBucketConfig(joined), ...draft };
  await writeFile(DEFAULT_CONFIG_FILE, `${JSON.stringify(whole, null, 2)}\n`, {
    flag: 'wx',
    flush: true,
  }).catch((error: unknown) => Promise.reject(toDiskError(error, process.cwd())));
  const led = Object.entries(whole.buckets ?? {}).filter(([, { policy }]) => policy === 'leader');
  const remarks = [
    ...led.map(
      ([name]) =>
        `bucket ${name} has a leader: to join gives no vote; ${PROGRAM_NAME} voters ${name} shows who has one`,
    ),
    `wrote ${DEFAULT_CONFIG_FILE}: ${config.name}, port ${config.port} on ${config.host}; start it, in this folder, with: ${PROGRAM_NAME} start`,
  ];
  return { joined, remarks };
}

/** With the port of who has invited, if it can be had: one rule of a firewall does for all. */
async function draftConfig(url: string): Promise<ConfigInput> {
  const theirs = Number(new URL(url).port);
  return new EnvironmentOverrides(process.env, false).applyTo({
    name: /^[\w-]{1,64}/.exec(hostname())?.[0] ?? 'peer',
    host: ANYWHERE,
    port: await findNextFreePort(theirs < 1024 ? DEFAULT_PORT : theirs, ANYWHERE),
    // Not by the name: that may be changed, or be that of another config here.
    dataDir: '.rumeur/rumeur',
  }) as ConfigInput;
}

/** Those of who has invited, as far as they hold here. */
function toBucketConfig({ buckets }: JoinResult): Config['buckets'] {
  try {
    return Object.fromEntries(
      Object.entries(parseConfig({ port: 0, buckets }, 'the buckets of who has invited').buckets).map(
        // By a voter on loopback this peer might think itself meant, and found the bucket a second time.
        ([name, { voters, ...rest }]) => [
          name,
          !voters || voters.some(isOnLoopback) ? rest : { ...rest, voters },
        ],
      ),
    );
  } catch (error) {
    printDiagnostic(
      `${escapeControlCharacters(toRumeurError(error).message)}\nthey are left out: are both of the same version?`,
    );
    return {};
  }
}

function listConfigDifferences(ours: Config['buckets'], joined: JoinResult): string[] {
  const [here, there] = [new Map(Object.entries(ours)), new Map(Object.entries(toBucketConfig(joined)))];
  return [...new Set([...there.keys(), ...here.keys()])].flatMap((name) => {
    const [our = 'missing', their = 'missing'] = [here.get(name)?.policy, there.get(name)?.policy];
    if (our === their) return [];
    return `bucket ${name} is ${our} here and ${their} at ${formatName(joined.members[0] ?? joined.url)}: not replicated until "buckets" of both configs agree`;
  });
}

const securityOffError = (): RumeurError =>
  new RumeurError(
    'CONFIG_INVALID',
    'security is off at this peer: it has no key, so it cannot become a member',
    {
      hint: `add "host": "0.0.0.0" to its config, or set security.mode to "required" (RUMEUR_HOST, RUMEUR_SECURITY_MODE), and restart it if it runs; or, for a new ${DEFAULT_CONFIG_FILE}, name no config and unset PORT and RUMEUR_PORT: the invitation is still good`,
    },
  );
