/** The `to` field of a connector's definition. This file must import no sink and no driver. */
import * as z from 'zod';

const moduleOptions = z.strictObject({
  type: z.literal('module'),
  module: z.string().min(1).describe('A module whose default export is a function that returns a sink.'),
  options: z.record(z.string(), z.unknown()).default({}).describe('The argument of that function.'),
});

const postgresOptions = z
  .strictObject({
    type: z.literal('postgres'),
    url: z.string().min(1).optional().describe('The URL of the database. Use urlFile if it has a password.'),
    urlFile: z.string().min(1).optional().describe('A file that contains the URL of the database.'),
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
  .refine(({ url, urlFile }) => (url === undefined) !== (urlFile === undefined), {
    error: 'either url or urlFile',
  });
export type PostgresSinkOptions = z.output<typeof postgresOptions>;

export const sinkOptions = z.discriminatedUnion('type', [postgresOptions, moduleOptions]);
