import * as z from 'zod';
import * as shared from '../../contract/schemas/index.js';

/** The schemas that the descriptions refer to by name. */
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
 * Schemas by name, as OpenAPI and AsyncAPI keep them under `components`; they refer to each other by `$ref`.
 * @param target the dialect of JSON Schema
 */
export function buildComponents(
  schemas: Readonly<Record<string, z.ZodType>>,
  target: 'draft-2020-12' | 'draft-7',
): Components {
  const registry = z.registry<{ id: string }>();
  for (const [id, schema] of Object.entries({ ...NAMED, ...schemas })) registry.add(schema, { id });
  const made = z.toJSONSchema(registry, { target, uri: (id) => refTo(id).$ref });
  for (const schema of Object.values(made.schemas)) {
    delete schema.$schema;
    delete schema.$id;
  }
  return made.schemas;
}

export const refTo = (id: string): { readonly $ref: string } => ({ $ref: `#/components/schemas/${id}` });

/** OpenAPI and AsyncAPI say it alike. */
export const securitySchemes = {
  token: {
    type: 'http',
    scheme: 'bearer',
    description:
      'Only a secure peer asks for one, and `createToken` makes it. With Socket.IO also as `auth: { token }`.',
  },
};
