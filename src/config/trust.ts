import * as z from 'zod';
import { isLoopbackHost } from '../model/base/addresses.js';
import { DIGEST } from '../model/security/names.js';
import { accessFields, anonymousGrants } from './access.js';
import { choice, path, section, text } from './fields.js';
import type { Problem } from './problems.js';
import { isIP } from 'node:net';
import { SECURITY_MODES, type SecurityMode } from './security-mode.js';

const NAME = '1 to 64 characters, none of them a control character';
const name = text(/^[^\p{Cc}]{1,64}$/u, NAME, 'Peers of different clusters refuse each other.');

const RANGE = 'an IP address, or a range such as "10.0.0.0/8"';

function isRange(range: string): boolean {
  const [, address = '', bits = '1'] = /^([\da-f:.]+)(?:\/([1-9]\d*))?$/i.exec(range) ?? [];
  return isIP(address) > 0 && Number(bits) <= (isIP(address) === 4 ? 32 : 128);
}

/** The fields of a config that say who is let in. */
export const trustFields = {
  cluster: z
    .union(
      [
        name,
        section(
          {
            name: name.default('rumeur'),
            secretFile: path(
              'A file with 1 to 4 secrets, one a line: a peer that has one of them becomes a member without an invitation.',
            ).optional(),
          },
          'The name, and a secret.',
        ),
      ],
      { error: `${NAME}, or { name, secretFile }` },
    )
    .default('rumeur')
    .describe('The name of the cluster, or an object with the name and the file of its secret.'),
  security: section(
    {
      mode: choice(
        SECURITY_MODES,
        'required: the peer links only to members, over TLS, and asks clients for a token. off: any caller that reaches the port may read and write, unencrypted. permissive: the migration step between them. Default: required with a host off loopback or with any of cluster.secretFile, security.trustedPeers, security.anonymousGrants, trustedProxies and tls; otherwise off, for this machine only.',
      ).optional(),
      trustedPeers: z
        .array(text(DIGEST, 'a fingerprint of 43 characters', 'As status shows it.'), {
          error: 'a list of fingerprints',
        })
        .default([])
        .describe('Fingerprints of peers that become members without an invitation.'),
      anonymousGrants,
    },
    'Authentication of peers and clients.',
  ).prefault({}),
  trustedProxies: z
    .array(z.string({ error: RANGE }).refine(isRange, { error: RANGE }), { error: 'a list of IP addresses' })
    .default([])
    .describe('Addresses or ranges of the proxies whose X-Forwarded-For and X-Forwarded-Proto are believed.'),
  tls: section(
    {
      certFile: path(
        'The certificate and its chain, in PEM. Default: one that the peer makes and renews.',
      ).optional(),
      keyFile: path('The key of that certificate, in PEM.').optional(),
      caFile: path(
        'One CA or several, in PEM: whoever has a valid certificate of theirs becomes a member without an invitation.',
      ).optional(),
    },
    "Certificates of one's own. The files are read again every second.",
  ).prefault({}),
  ...accessFields,
};

type Fields = z.output<z.ZodObject<typeof trustFields>> & { readonly host: string };

export interface Cluster {
  readonly name: string;
  readonly secretFile?: string | undefined;
}

export const clusterOf = ({ cluster }: Fields): Cluster =>
  typeof cluster === 'string' ? { name: cluster } : cluster;

/** Returns the name of a field that is set and works only if the peer has a key. */
function findFieldNeedingKey(fields: Fields): string | undefined {
  const { security, trustedProxies, tls } = fields;
  if (clusterOf(fields).secretFile !== undefined) return 'cluster.secretFile';
  if (security.trustedPeers.length > 0) return 'security.trustedPeers';
  if (security.anonymousGrants.length > 0) return 'security.anonymousGrants';
  if (trustedProxies.length > 0) return 'trustedProxies';
  return (tls.certFile ?? tls.caFile) === undefined ? undefined : 'tls';
}

/**
 * Returns `undefined` for the default on loopback. That differs from an explicit `off`, which also admits
 * other machines to an attached server, so a config that is parsed twice must not turn one into the other.
 */
export function resolveSecurityMode(fields: Fields): SecurityMode | undefined {
  const isLocal = isLoopbackHost(fields.host) && findFieldNeedingKey(fields) === undefined;
  return fields.security.mode ?? (isLocal ? undefined : 'required');
}

export function trustProblems(fields: Fields): Problem[] {
  const problems: Problem[] = [];
  const field = findFieldNeedingKey(fields);
  if (fields.security.mode === 'off' && field !== undefined)
    problems.push({
      path: ['security', 'mode'],
      text: `found "off", expected "required" or "permissive" with ${field}`,
      hint: `change the mode, or remove ${field}`,
    });
  if ((fields.tls.certFile === undefined) !== (fields.tls.keyFile === undefined))
    problems.push({ path: ['tls'], text: 'found one of certFile and keyFile, expected both' });
  return problems;
}
