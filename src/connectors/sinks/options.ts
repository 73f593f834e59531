/** The `to` field of a connector's definition. This file must import no sink and no driver. */
import * as z from 'zod';

const serverUrl = {
  url: z.string().min(1).optional().describe('The URL of the server. Use urlFile if it has a password.'),
  urlFile: z.string().min(1).optional().describe('A file that contains the URL of the server.'),
};
const oneUrl = z.refine<{ url?: string | undefined; urlFile?: string | undefined }>(
  ({ url, urlFile }) => (url === undefined) !== (urlFile === undefined),
  { error: 'either url or urlFile' },
);

const moduleOptions = z.strictObject({
  type: z.literal('module'),
  module: z.string().min(1).describe('A module whose default export is a function that returns a sink.'),
  options: z.record(z.string(), z.unknown()).default({}).describe('The argument of that function.'),
});

const postgresOptions = z
  .strictObject({
    type: z.literal('postgres'),
    ...serverUrl,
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
  .check(oneUrl);
export type PostgresSinkOptions = z.output<typeof postgresOptions>;

const redisOptions = z
  .strictObject({
    type: z.literal('redis'),
    ...serverUrl,
    keyPrefix: z.string().optional().describe('The text before <bucket>:<key>. Defaults to <connector>:.'),
  })
  .check(oneUrl);
export type RedisSinkOptions = z.output<typeof redisOptions>;

const natsOptions = z
  .strictObject({
    type: z.literal('nats'),
    ...serverUrl,
    subject: z
      .string()
      .max(256)
      .regex(/^[\w-]+(\.[\w-]+)*$/, { error: 'a subject without wildcards' })
      .describe('The text before .<bucket>.<key> in each subject.'),
  })
  .check(oneUrl);
export type NatsSinkOptions = z.output<typeof natsOptions>;

export const sinkOptions = z.discriminatedUnion('type', [
  postgresOptions,
  redisOptions,
  natsOptions,
  moduleOptions,
]);
