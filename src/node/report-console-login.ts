import { X509Certificate } from 'node:crypto';
import type { Logger } from 'pino';
import { isWildcardHost } from '../model/base/address-checks.ts';
import { formatAuthority } from '../model/base/host-formats.ts';
import { quoteArgument } from '../model/base/quote-argument.ts';
import { getKeyFilePaths } from '../security/key-files.ts';
import type { Keyring } from '../security/keyring.ts';
import { getFingerprint } from '../security/server-verification/fingerprint-verifier.ts';

/** How the user runs the command line. `start` passes it to its peer. */
export interface CommandLine {
  /** Such as `node cli.js`. */
  readonly program: string;
  /** Such as `node cli.js host1 console`. Absent if no config file leads to the peer. */
  readonly loginCommand: string | undefined;
}

const INSTALLED_PROGRAM = 'npx rumeur';
/** The command line sends a token only over TLS, which the application's server may lack. */
const ATTACHED_MESSAGE =
  "to log in to the console at /rumeur/, paste a token from peer.createToken('console', { grants: ['read,write *:*'] })";

/**
 * Logs how to log in to the console of a secure peer.
 * @param port `undefined` if the peer uses the application's server
 */
export function reportConsoleLogin(
  logger: Logger,
  keyring: Keyring,
  port: number | undefined,
  commandLine: CommandLine | undefined,
): void {
  const fields = { event: 'console-login' };
  if (port === undefined) {
    logger.info(fields, ATTACHED_MESSAGE);
    return;
  }
  const program = commandLine?.program ?? INSTALLED_PROGRAM;
  const command = commandLine?.loginCommand ?? `${program} ${formatOptions(keyring, port)} console`;
  logger.info(fields, `to log in to the console, run: ${command}`);
}

/** Returns the options with which a command reaches this peer without a config file. */
function formatOptions({ config, credentials }: Keyring, port: number): string {
  const loopback = config.host.includes(':') ? '::1' : '127.0.0.1';
  const host = isWildcardHost(config.host) ? loopback : config.host;
  const url = quoteArgument(`http://${formatAuthority(host, port)}`);
  const tokenFile = quoteArgument(getKeyFilePaths(config.dataDir).adminToken);
  const fingerprint = getFingerprint(new X509Certificate(credentials.certificate));
  return `--url ${url} --token-file ${tokenFile} --fingerprint ${fingerprint}`;
}
