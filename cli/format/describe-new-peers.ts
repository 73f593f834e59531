import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { isLoopbackHost, isLoopbackUrl } from '../../src/model/base/address-checks.ts';
import type { LinkFailure } from '../../src/model/links/link-failure.ts';
import { isSecure } from '../../src/config/security-mode.ts';
import type { CliSession } from '../cli-session.ts';
import { PROGRAM_NAME } from '../program-name.ts';
import { PACKAGE_ROOT } from '../target-peer.ts';
import { quoteArgument } from '../../src/model/base/quote-argument.ts';

const JOIN = `${PROGRAM_NAME} join`;
const START = `${PROGRAM_NAME} start`;

/**
 * Describes how to link two machines with new peers. It needs no edit, so a sample config keeps its links to
 * the other sample configs. Returns `undefined` unless this peer is such a local one, and `url` is remote.
 */
export async function describeNewPeers(
  cliSession: CliSession,
  url: string,
  { cause }: LinkFailure,
): Promise<string | undefined> {
  const steps = listSteps(cause);
  if (!steps || isLoopbackUrl(url)) return undefined;
  const { isFromConfig } = await cliSession.target();
  if (!isFromConfig) return undefined;
  const config = await cliSession.config();
  if (isSecure(config) || !isLoopbackHost(config.host)) return undefined;
  const lines = [`here:  ${cliSession.self} removePeer ${quoteArgument(url)}`, ...steps].map(
    (step) => `    ${step}`,
  );
  return [
    '  to edit nothing, link the machines without this peer and its data (each start needs a terminal):',
    ...lines,
    '  or link this peer itself. That disconnects it from the other local peers, until they get the same change:',
    '',
  ].join('\n');
}

function listSteps(cause: LinkFailure['cause']): string[] | undefined {
  if (cause === 'INVITATION_NEEDED') {
    return [`there: ${PROGRAM_NAME} <its config> invite`, `here:  ${JOIN}`, `here:  ${START}`];
  }
  if (cause !== 'LOOPBACK_ONLY' && cause !== 'PEER_UNREACHABLE') return undefined;
  // Only a clone has this config.
  if (!existsSync(join(PACKAGE_ROOT, 'configs', 'host1.json'))) return undefined;
  return [
    'in the firewall of this machine, open TCP port 3031',
    `here:  ${PROGRAM_NAME} host1 start`,
    `here:  ${PROGRAM_NAME} host1 invite`,
    `there: ${JOIN}`,
    `there: ${START}`,
  ];
}
