import { isWildcardHost } from '../../src/model/base/address-checks.ts';
import type { Config } from '../../src/config/config.ts';
import { createLogger, writeLogEvent } from '../../src/runtime/logger.ts';
import { findOwnAddress } from '../../src/security/find-own-address.ts';
import { buildLocalUrl } from '../target-peer.ts';

async function findReachableHost(host: string): Promise<string> {
  if (!isWildcardHost(host)) return host;
  return (await findOwnAddress()) ?? host;
}

/** Returns the URL at which other machines most likely reach a secure peer. */
export async function findRemoteUrl({ host, advertise }: Config, port: number): Promise<string> {
  const listed = advertise ?? buildLocalUrl(await findReachableHost(host), port);
  return listed.replace(/^http:/, 'https:');
}

/**
 * Logs how clients and peers can connect to a secure peer.
 * @param self the start of a command line that targets this peer, such as `rumeur config1`
 */
export async function logStartupBanner(config: Config, port: number, self: string): Promise<void> {
  const { name, log, host, advertise, security } = config;
  const url = await findRemoteUrl(config, port);
  const isGuess = advertise === undefined && isWildcardHost(host);
  const caveat = isGuess ? '; if other machines use another address, as behind NAT, set advertise' : '';
  const warning =
    security.mode === 'permissive' ? '; while security.mode is "permissive", neither is required' : '';
  writeLogEvent(await createLogger(name, log), {
    level: 'info',
    event: 'listening',
    message: `clients connect to ${url} with a token (${self} token create app --grant "read,write default:*"); peers join by invitation (${self} invite)${warning}${caveat}`,
  });
}
