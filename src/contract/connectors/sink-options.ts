/** The `to` field of a connector's definition. This file must import no sink and no driver. */
import * as z from 'zod';

const typeField = <T extends string>(type: T) =>
  z.literal(type).describe('The kind of target: postgres, redis, nats, webhook, rumeur or module.');

const serverUrl = {
  url: z.string().min(1).optional().describe('The URL of the server. Use urlFile if it has a password.'),
  urlFile: z.string().min(1).optional().describe('A file that contains the URL of the server.'),
};
const countDefined = (...values: unknown[]): number => values.filter((value) => value !== undefined).length;

const oneUrl = z.refine<{ url?: string | undefined; urlFile?: string | undefined }>(
  ({ url, urlFile }) => countDefined(url, urlFile) === 1,
  { error: 'either url or urlFile' },
);

const tlsFiles = z.object({
  caFile: z.string().min(1).optional().describe("A PEM file with the CA of the server's certificate."),
  certFile: z.string().min(1).optional().describe('A PEM file with a client certificate.'),
  keyFile: z.string().min(1).optional().describe('A PEM file with the key of the client certificate.'),
});
export type SinkTlsFiles = z.output<typeof tlsFiles>;
const certWithKey = z.refine<SinkTlsFiles>(
  ({ certFile, keyFile }) => {
    const hasCertificate = certFile !== undefined;
    const hasKey = keyFile !== undefined;
    return hasCertificate === hasKey;
  },
  { error: 'both certFile and keyFile, or neither' },
);

const moduleOptions = z.strictObject({
  type: typeField('module'),
  module: z.string().min(1).describe('A module whose default export is a function that returns a sink.'),
  options: z.record(z.string(), z.unknown()).default({}).describe('The argument of that function.'),
});

const postgresOptions = z
  .strictObject({
    type: typeField('postgres'),
    ...serverUrl,
    ...tlsFiles.shape,
    table: z
      .string()
      .regex(/^(\w{1,63}\.)?\w{1,63}$/, { error: 'a table name, or schema.table' })
      .describe('The target table. The name is case-sensitive.'),
    columns: z
      .array(z.string().regex(/^(?!(bucket|key)$)\w{1,63}$/, { error: 'a column other than bucket and key' }))
      .min(1)
      .optional()
      .describe('Writes these fields of each value to the columns of an existing table.'),
  })
  .check(oneUrl, certWithKey);
export type PostgresSinkOptions = z.output<typeof postgresOptions>;

const redisOptions = z
  .strictObject({
    type: typeField('redis'),
    ...serverUrl,
    ...tlsFiles.shape,
    keyPrefix: z.string().optional().describe('The text before <bucket>:<key>. Defaults to <connector>:.'),
  })
  .check(oneUrl, certWithKey);
export type RedisSinkOptions = z.output<typeof redisOptions>;

const natsOptions = z
  .strictObject({
    type: typeField('nats'),
    ...serverUrl,
    ...tlsFiles.shape,
    subject: z
      .string()
      .max(256)
      .regex(/^[\w-]+(\.[\w-]+)*$/, { error: 'a subject without wildcards' })
      .describe('The text before .<bucket>.<key> in each subject.'),
    tlsFirst: z.boolean().optional().describe('Starts TLS before the greeting, as a TLS proxy requires.'),
  })
  .check(oneUrl, certWithKey);
export type NatsSinkOptions = z.output<typeof natsOptions>;

const webhookOptions = z
  .strictObject({
    type: typeField('webhook'),
    ...serverUrl,
    ...tlsFiles.shape,
    secretFile: z.string().min(1).describe('A file with the signing secrets ("whsec_..."), one per line.'),
    concurrency: z.int().min(1).max(256).default(8).describe('The maximum number of requests in flight.'),
    requestTimeoutMs: z.int().min(1).max(3_600_000).default(15_000).describe('The time limit of a request.'),
  })
  .check(oneUrl, certWithKey);
export type WebhookSinkOptions = z.output<typeof webhookOptions>;

const rumeurOptions = z
  .strictObject({
    type: typeField('rumeur'),
    endpoints: z.array(z.string()).min(1).optional().describe('Peers of the target. Default: this cluster.'),
    bucket: z.string().min(1).describe('The target bucket, with the policy lww or leader.'),
    keyPrefix: z.string().default('').describe('Text to put before each key.'),
    acks: z
      .literal([0, 1, 'majority', 'all'])
      .default('majority')
      .describe(
        'How many holders of the target bucket must have a batch on disk. With 1, that is the peer that executes the write. Use 0 for in-memory peers.',
      ),
    tokenFile: z.string().min(1).optional().describe('A file with a client token for a secure target.'),
    fingerprint: z
      .string()
      .min(1)
      .optional()
      .describe('The output of `fingerprint --cluster` at the target.'),
    caFile: z.string().min(1).optional().describe("A file with the CA of the target's certificates."),
  })
  .refine(({ fingerprint, caFile }) => countDefined(fingerprint, caFile) <= 1, {
    error: 'at most one of fingerprint and caFile',
  });
export type RumeurSinkOptions = z.output<typeof rumeurOptions>;

export const sinkOptions = z.discriminatedUnion('type', [
  postgresOptions,
  redisOptions,
  natsOptions,
  webhookOptions,
  rumeurOptions,
  moduleOptions,
]);
