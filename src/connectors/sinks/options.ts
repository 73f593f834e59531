/** The `to` field of a connector's definition. This file must import no sink and no driver. */
import * as z from 'zod';

const moduleOptions = z.strictObject({
  type: z.literal('module'),
  module: z.string().min(1).describe('A module whose default export is a function that returns a sink.'),
  options: z.record(z.string(), z.unknown()).default({}).describe('The argument of that function.'),
});

export const sinkOptions = z.discriminatedUnion('type', [moduleOptions]);
