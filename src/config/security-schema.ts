import { isIPv4, isIPv6 } from 'node:net';
import * as z from 'zod';
import { isLoopbackHost, isLoopbackUrl } from '../model/base/address-checks.ts';
import { DIGEST } from '../model/security/key-fingerprint.ts';
import { enumField, integerField, pathField, section, stringField } from './field-builders.ts';
import type { ConfigProblem } from './config-errors.ts';
import { SECURITY_MODES, type SecurityMode } from './security-mode.ts';
import { parseGrant } from '../model/security/grant.ts';
import { canCapture, isTerminated } from '../model/security/grant-template.ts';

const GRANT = 'a read or write grant, such as "read catalog:*"';

function isDataGrant(text: string): boolean {
  const grant = parseGrant(text);
  return grant !== undefined && !grant.accesses.includes('admin');
}

const dataGrant = z.string({ error: GRANT }).refine(isDataGrant, { error: GRANT });

const anonymousGrants = z
  .array(dataGrant, { error: 'a list of grants' })
  .default([])
  .describe('The grants of clients without a token, such as "read catalog:*".');

const KEY_SERVER = 'an https:// URL, or an http:// URL of this machine, without a user or password';

function isKeyServerUrl(text: string): boolean {
  if (!URL.canParse(text)) return false;
  const { protocol, username, password, origin } = new URL(text);
  if (username !== '' || password !== '') return false;
  // An attacker who can change the response can sign tokens.
  return protocol === 'https:' || (protocol === 'http:' && isLoopbackUrl(origin));
}

const grantTemplate = dataGrant.refine(isTerminated, {
  error: 'a separator such as "/" or ":" after {sub}, so that no subject gets the keys of a longer one',
});
const claimField = (description: string) => stringField(/^.+$/, 'a text that is not empty', description);

const jwtSection = section(
  {
    keyFile: pathField(
      'A file with 1 to 4 public keys, in PEM. The peer rereads it every second. Set either this or jwksUrl.',
    ).optional(),
    jwksUrl: z
      .string({ error: KEY_SERVER })
      .refine(isKeyServerUrl, { error: KEY_SERVER })
      .describe('The URL of a JSON Web Key Set. The peer fetches it every minute, and for an unknown key id.')
      .optional(),
    issuer: claimField('The value that the claim "iss" must have.'),
    audience: claimField('The value that the claim "aud" must have or include.'),
    grants: z
      .array(grantTemplate, { error: 'a list of grants' })
      .min(1, { error: 'at least one grant' })
      .describe(
        'The grants of every JWT, such as `read,write carts:{sub}/*`. Its escaped subject replaces `{sub}`.',
      ),
    tokenBytes: integerField(
      1024,
      2 ** 16,
      'Maximum size of a JWT. A peer with its own port accepts HTTP headers that are larger by this much.',
    ).default(8192),
  },
  'Accepts JSON Web Tokens that the application signs. The cluster stores nothing for them.',
);

const auditFields = {
  audit: section(
    {
      level: enumField(
        ['off', 'administration', 'writes', 'reads'],
        'Which events are recorded. Each level includes the earlier ones, and `administration` has logins and denied requests.',
      ).default('writes'),
      files: integerField(1, 1000, 'How many rotated files of 16 MiB to keep, of each kind.').default(8),
    },
    'The audit log of a secure peer. It is stored in the audit directory inside dataDir.',
  ).prefault({}),
};

type QuotaDefaults = Record<
  'operationsPerSecond' | 'bytesPerSecond' | 'watches' | 'connections' | 'pendingRequests',
  number
>;

/** These bounds are high enough to turn a quota off. */
const MAX_QUOTA = 1e9;
const MAX_BYTE_QUOTA = 2 ** 40;

const quotaFields = (defaults: QuotaDefaults) => ({
  operationsPerSecond: integerField(
    1,
    MAX_QUOTA,
    'Socket.IO events and HTTP requests per second, with bursts of twice as many. With a JWT, each item of a list counts.',
  ).default(defaults.operationsPerSecond),
  bytesPerSecond: integerField(
    1024,
    MAX_BYTE_QUOTA,
    'Bytes received and sent per second, with bursts of twice as many.',
  ).default(defaults.bytesPerSecond),
  watches: integerField(
    1,
    MAX_QUOTA,
    'Maximum number of open watches, subscriptions and change feeds.',
  ).default(defaults.watches),
  connections: integerField(
    1,
    MAX_QUOTA,
    'Maximum number of concurrent Socket.IO clients and HTTP requests.',
  ).default(defaults.connections),
  pendingRequests: integerField(
    1,
    MAX_QUOTA,
    'Maximum number of operations waiting for the disk, a quorum, a leader or a lock.',
  ).default(defaults.pendingRequests),
});

const quotaSection = (defaults: QuotaDefaults, description: string) =>
  section(quotaFields(defaults), description).prefault({});

/** The per-caller quotas in the `limits` section. */
export const callerLimits = {
  token: quotaSection(
    {
      operationsPerSecond: 100_000,
      bytesPerSecond: 2 ** 28,
      watches: 10_000,
      connections: 512,
      pendingRequests: 2500,
    },
    'Secure peers only: the quota shared by all clients that use the same token.',
  ),
  subject: section(
    {
      ...quotaFields({
        operationsPerSecond: 1000,
        bytesPerSecond: 2 ** 22,
        // The peer sends a change once for each watch, so this number multiplies the cost of a user's writes.
        watches: 32,
        connections: 32,
        pendingRequests: 250,
      }),
      storedKeys: integerField(
        1,
        1_000_000,
        'Maximum number of keys and set members under each write grant of a subject. Each peer counts its own copies.',
      ).default(10_000),
      storedBytes: integerField(1024, MAX_BYTE_QUOTA, 'Maximum size of those keys and their values.').default(
        2 ** 24,
      ),
    },
    'The quota shared by all clients whose JWTs have the same subject.',
  ).prefault({}),
  anonymous: quotaSection(
    { operationsPerSecond: 100, bytesPerSecond: 2 ** 20, watches: 32, connections: 32, pendingRequests: 100 },
    'Secure peers only: the quota per IP address for clients without a token.',
  ),
};

const NAME = '1 to 64 characters, none of them a control character';
const name = stringField(/^[^\p{Cc}]{1,64}$/u, NAME, 'Peers with different cluster names refuse each other.');

const RANGE = 'an IP address, or a range such as "10.0.0.0/8"';

/** An IP address with an optional prefix length, as in `10.0.0.0/8`. */
const ADDRESS_RANGE = /^(?<address>[\da-f:.]+)(?:\/(?<bits>[1-9]\d*))?$/i;
const IPV4_BITS = 32;
const IPV6_BITS = 128;

function isAddressRange(range: string): boolean {
  const { address = '', bits } = ADDRESS_RANGE.exec(range)?.groups ?? {};
  if (!isIPv4(address) && !isIPv6(address)) return false;
  const maxBits = isIPv4(address) ? IPV4_BITS : IPV6_BITS;
  return bits === undefined || Number(bits) <= maxBits;
}

/** The config fields for authentication, TLS and auditing. */
export const securityFields = {
  cluster: z
    .union(
      [
        name,
        section(
          {
            name: name.default('rumeur'),
            secretFile: pathField(
              'A file with 1 to 4 secrets, one per line. A peer that knows one of the secrets can join without an invitation.',
            ).optional(),
          },
          'The cluster name and its shared secret.',
        ),
      ],
      { error: `${NAME}, or { name, secretFile }` },
    )
    .default('rumeur')
    .describe('The name of the cluster, or an object with the name and the path of its secret file.'),
  security: section(
    {
      mode: enumField(
        SECURITY_MODES,
        'required: the peer links only to members, over TLS, and asks clients for a token. off: any caller that reaches the port may read and write, unencrypted. permissive: a step between the two. The default is required on a shared HTTP server, if host is not a loopback address, or if any of these is set: cluster.secretFile, security.trustedPeers, security.anonymousGrants, security.jwt, trustedProxies, tls. Otherwise security is off, and the peer serves only this machine. A peer that was secure then refuses to start.',
      ).optional(),
      trustedPeers: z
        .array(
          stringField(DIGEST, 'a fingerprint of 43 characters', 'A key fingerprint, as shown by status.'),
          {
            error: 'a list of fingerprints',
          },
        )
        .default([])
        .describe('Fingerprints of peers that become members without an invitation.'),
      anonymousGrants,
      jwt: jwtSection.optional(),
    },
    'Authentication of peers and clients.',
  ).prefault({}),
  trustedProxies: z
    .array(z.string({ error: RANGE }).refine(isAddressRange, { error: RANGE }), {
      error: 'a list of IP addresses',
    })
    .default([])
    .describe(
      'The IP addresses or ranges of proxies whose X-Forwarded-For and X-Forwarded-Proto headers are trusted.',
    ),
  tls: section(
    {
      certFile: pathField(
        'The certificate and its chain, in PEM. Default: a self-signed certificate that the peer renews itself.',
      ).optional(),
      keyFile: pathField('The private key of the certificate, in PEM.').optional(),
      caFile: pathField(
        'One or more CA certificates, in PEM. A peer with a valid certificate from one of these CAs joins without an invitation.',
      ).optional(),
    },
    'Your own certificates. The peer rereads the files every second.',
  ).prefault({}),
  ...auditFields,
};

type SecurityFields = z.output<z.ZodObject<typeof securityFields>> & { readonly host: string };

export interface ClusterConfig {
  readonly name: string;
  readonly secretFile?: string | undefined;
}

export const normalizeCluster = ({ cluster }: SecurityFields): ClusterConfig =>
  typeof cluster === 'string' ? { name: cluster } : cluster;

/** Returns the name of a configured field that requires security, if there is one. */
function findFieldNeedingKey(fields: SecurityFields): string | undefined {
  const { security, trustedProxies, tls } = fields;
  if (normalizeCluster(fields).secretFile !== undefined) return 'cluster.secretFile';
  if (security.trustedPeers.length > 0) return 'security.trustedPeers';
  if (security.anonymousGrants.length > 0) return 'security.anonymousGrants';
  if (security.jwt) return 'security.jwt';
  if (trustedProxies.length > 0) return 'trustedProxies';
  if (tls.certFile !== undefined || tls.caFile !== undefined) return 'tls';
  return undefined;
}

/**
 * Returns the security mode, or `undefined` if the peer listens on a loopback address and has no mode
 * configured.
 *
 * `undefined` is not the same as an explicit `off`. Only `off` opens a shared HTTP server, or a peer that was
 * secure. The mode is left `undefined` so that this difference is preserved if the config is parsed a second time.
 */
export function resolveSecurityMode(fields: SecurityFields): SecurityMode | undefined {
  if (fields.security.mode !== undefined) return fields.security.mode;
  const isLocal = isLoopbackHost(fields.host) && findFieldNeedingKey(fields) === undefined;
  return isLocal ? undefined : 'required';
}

function findJwtProblems({ security }: SecurityFields): ConfigProblem[] {
  if (!security.jwt) return [];
  const { keyFile, jwksUrl, grants } = security.jwt;
  const problems: ConfigProblem[] = [];
  const hasFile = keyFile !== undefined;
  const hasUrl = jwksUrl !== undefined;
  if (hasFile === hasUrl) {
    const text = `found ${hasFile ? 'both' : 'neither'} of keyFile and jwksUrl, expected one`;
    problems.push({ path: ['security', 'jwt'], text });
  }
  if (security.mode === 'permissive') {
    problems.push({
      path: ['security', 'mode'],
      text: 'found "permissive", expected "required" with security.jwt',
      hint: 'in permissive mode, any client may read and write the keys of all users: add security.jwt afterwards',
    });
  }
  const allGrants = [...grants, ...security.anonymousGrants];
  for (const [index, template] of grants.entries()) {
    const captured = allGrants.find((other) => canCapture(template, other));
    if (captured === undefined) continue;
    problems.push({
      path: ['security', 'jwt', 'grants', index],
      text: `found "${template}", which could give one subject the keys of "${captured}"`,
      hint: 'put a prefix of its own before {sub}, as in "users/{sub}/*", or use another bucket',
    });
  }
  return problems;
}

export function findSecurityProblems(fields: SecurityFields): ConfigProblem[] {
  const problems = findJwtProblems(fields);
  const field = findFieldNeedingKey(fields);
  if (fields.security.mode === 'off' && field !== undefined) {
    problems.push({
      path: ['security', 'mode'],
      text: `found "off", expected "required" or "permissive" with ${field}`,
      hint: `change the mode, or remove ${field}`,
    });
  }
  const hasCertificate = fields.tls.certFile !== undefined;
  const hasKey = fields.tls.keyFile !== undefined;
  if (hasCertificate !== hasKey) {
    problems.push({ path: ['tls'], text: 'found only one of certFile and keyFile, expected both' });
  }
  return problems;
}
