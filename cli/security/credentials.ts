import type { Target } from '../target-peer.js';

/** What a user gives to be known by a peer, and to know it by. */
export interface Proofs {
  readonly tokenFile?: string | undefined;
  readonly fingerprint?: string | undefined;
  readonly caFile?: string | undefined;
}

const variable = (name: string): string | undefined =>
  process.env[name] === '' ? undefined : process.env[name];

/** Those of the options, else of the environment. What that says of a peer afar does not get in the way of a config's. */
export function proofsFor({ isOwn, secureConfig }: Target, options: Proofs): Proofs {
  const { tokenFile = variable('RUMEUR_TOKEN_FILE'), fingerprint, caFile } = options;
  if (isOwn && (!secureConfig || tokenFile === undefined)) return options;
  if ((fingerprint ?? caFile) !== undefined) return { tokenFile, fingerprint, caFile };
  return { tokenFile, fingerprint: variable('RUMEUR_FINGERPRINT'), caFile: variable('RUMEUR_CA_FILE') };
}

export const needsTls = (
  { url, secureConfig }: Target,
  { tokenFile, fingerprint, caFile }: Proofs,
): boolean => url.startsWith('https:') || (secureConfig ?? tokenFile ?? fingerprint ?? caFile) !== undefined;
