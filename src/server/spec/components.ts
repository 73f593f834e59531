import * as z from 'zod';
import * as shared from '../../contract/schemas/index.ts';

/** The shared schemas that the OpenAPI and AsyncAPI descriptions refer to by name. */
const NAMED = {
  Row: shared.row,
  ListedRow: shared.listedRow,
  Siblings: shared.siblings,
  BucketInfo: shared.bucketInfo,
  BucketStatus: shared.bucketStatus,
  Leadership: shared.leadership,
  PeerInfo: shared.peerInfo,
  PeerSync: shared.peerSync,
  DiskStatus: shared.diskStatus,
  Comparison: shared.comparison,
  Explanation: shared.explanation,
};

export type Components = Readonly<Record<string, object>>;

/**
 * Builds the named schemas for `components` in OpenAPI and AsyncAPI. They refer to each other by `$ref`.
 * @param target the dialect of JSON Schema
 */
export function buildComponents(
  schemas: Readonly<Record<string, z.ZodType>>,
  target: 'draft-2020-12' | 'draft-7',
): Components {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries({ ...NAMED, ...schemas })) registry.add(schema, { id });
  const generated = z.toJSONSchema(registry, { target, uri: (id) => refTo(id).$ref });
  for (const schema of Object.values(generated.schemas)) {
    delete schema.$schema;
    delete schema.$id;
  }
  return generated.schemas;
}

export const refTo = (id: string): { readonly $ref: string } => ({ $ref: `#/components/schemas/${id}` });

/** The security schemes, which have the same format in OpenAPI and AsyncAPI. */
export const securitySchemes = {
  token: {
    type: 'http',
    scheme: 'bearer',
    description:
      'Required only by a secure peer. Create a token with `createToken`. Socket.IO clients may also send it as `auth: { token }`.',
  },
};
