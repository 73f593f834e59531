import type { TargetPeer } from '../target-peer.js';

/** What a user gives to be known by a peer, and to know it by. */
export interface CredentialOptions {
  readonly tokenFile?: string | undefined;
  readonly fingerprint?: string | undefined;
  readonly caFile?: string | undefined;
}

const readVariable = (name: string): string | undefined =>
  process.env[name] === '' ? undefined : process.env[name];

/** Those of the options, else of the environment. What that says of a peer afar does not get in the way of a config's. */
export function resolveCredentials(
  { isOwn, secureConfig }: TargetPeer,
  options: CredentialOptions,
): CredentialOptions {
  const { tokenFile = readVariable('RUMEUR_TOKEN_FILE'), fingerprint, caFile } = options;
  if (isOwn && (!secureConfig || tokenFile === undefined)) return options;
  if ((fingerprint ?? caFile) !== undefined) return { tokenFile, fingerprint, caFile };
  return {
    tokenFile,
    fingerprint: readVariable('RUMEUR_FINGERPRINT'),
    caFile: readVariable('RUMEUR_CA_FILE'),
  };
}

export const needsTls = (
  { url, secureConfig }: TargetPeer,
  { tokenFile, fingerprint, caFile }: CredentialOptions,
): boolean => url.startsWith('https:') || (secureConfig ?? tokenFile ?? fingerprint ?? caFile) !== undefined;
