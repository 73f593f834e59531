import * as z from 'zod';
import { isLoopbackHost } from '../model/base/addresses.js';
import { DIGEST } from '../model/security/names.js';
import { accessFields } from './access.js';
import { flag, path, section, text } from './fields.js';
import type { Problem } from './problems.js';
import { isIP } from 'node:net';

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
  closed: flag(
    'Whether this peer has a key, links to members only and asks clients for a token. Default: with a host off loopback unless insecure, and with any of cluster.secretFile, trust, proxies, public and tls.',
  ).optional(),
  insecure: flag(
    'Lets in whoever reaches the port, unencrypted. With closed it is the step between an open cluster and a closed one.',
  ).default(false),
  trust: z
    .array(text(DIGEST, 'a fingerprint of 43 characters', 'As status shows it.'), {
      error: 'a list of fingerprints',
    })
    .default([])
    .describe('Fingerprints of peers that become members without an invitation.'),
  proxies: z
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

/** What in a config makes sense only with a key. */
function needOf(fields: Fields): string | undefined {
  const { host, insecure, trust, proxies, tls } = fields;
  if (clusterOf(fields).secretFile !== undefined) return 'cluster.secretFile';
  if (trust.length > 0) return 'trust';
  if (fields.public.length > 0) return 'public';
  if (proxies.length > 0) return 'proxies';
  if ((tls.certFile ?? tls.caFile) !== undefined) return 'tls';
  return isLoopbackHost(host) || insecure ? undefined : 'a host that others can reach, and without insecure';
}

export const isClosed = (fields: Fields): boolean => fields.closed ?? needOf(fields) !== undefined;

export function trustProblems(fields: Fields): Problem[] {
  const problems: Problem[] = [];
  const need = needOf(fields);
  if (fields.closed === false && need !== undefined)
    problems.push({
      path: ['closed'],
      text: `found false, expected true with ${need}`,
      hint: 'leave it out; set "insecure": true if everyone who reaches the port may read and write',
    });
  if ((fields.tls.certFile === undefined) !== (fields.tls.keyFile === undefined))
    problems.push({ path: ['tls'], text: 'found one of certFile and keyFile, expected both' });
  return problems;
}
