import type { TargetPeer } from '../target-peer.ts';

/** Options that authenticate the client to a peer, and the peer to the client. */
export interface CredentialOptions {
  readonly tokenFile?: string | undefined;
  readonly fingerprint?: string | undefined;
  readonly caFile?: string | undefined;
}

const readVariable = (name: string): string | undefined =>
  process.env[name] === '' ? undefined : process.env[name];

/**
 * Returns the credentials from the command-line options, falling back to environment variables. The variables
 * are meant for remote peers. If the command selects its peer through a config, the variables apply only if
 * both conditions hold: the peer is secure, and a token file is given.
 */
export function resolveCredentials(
  { isFromConfig, secureConfig }: TargetPeer,
  options: CredentialOptions,
): CredentialOptions {
  const { tokenFile = readVariable('RUMEUR_TOKEN_FILE'), fingerprint, caFile } = options;
  const usesToken = secureConfig !== undefined && tokenFile !== undefined;
  if (isFromConfig && !usesToken) return options;
  // An option that verifies the peer overrides both variables, because only one method may apply.
  if (fingerprint !== undefined || caFile !== undefined) return { tokenFile, fingerprint, caFile };
  return {
    tokenFile,
    fingerprint: readVariable('RUMEUR_FINGERPRINT'),
    caFile: readVariable('RUMEUR_CA_FILE'),
  };
}

export function needsTls(
  { url, secureConfig }: TargetPeer,
  { tokenFile, fingerprint, caFile }: CredentialOptions,
): boolean {
  if (url.startsWith('https:') || secureConfig) return true;
  return [tokenFile, fingerprint, caFile].some((option) => option !== undefined);
}
