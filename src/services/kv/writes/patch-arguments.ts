/** The parameters of a patch, and its op. */
import * as z from 'zod';
import { MAX_LIST } from '../../../contract/limits.ts';
import { type Argument, defineOption, type ParseContext } from '../../../contract/parameter-builders.ts';
import { listFieldChanges } from '../../../contract/patch-fields.ts';
import { VALUE } from '../../../contract/shared-arguments.ts';
import type { PatchOp } from '../../../model/write-op.ts';
import type { Engine } from '../../../runtime/engine.ts';

/** The handler receives the stored text, and `buildPatch` checks that it is an object. */
export const FIELDS: Argument<string> = {
  ...VALUE,
  name: 'fields',
  description:
    'an object with the top-level fields to set. Each replaces the whole field, and null is stored as null',
  example: { price: 550 },
  schema: () => z.record(z.string(), z.unknown()),
  httpBody: 'fields',
};

export const REMOVE_OPTION = defineOption<readonly string[]>(
  'the names of the top-level fields to remove; in a query, repeat the parameter for each field',
  () => z.array(z.string()).max(MAX_LIST),
);

/** @throws the errors of `listFieldChanges` */
export const buildPatch = (
  key: string,
  fields: string,
  remove: readonly string[] | undefined,
  { limits }: ParseContext,
): PatchOp => ({ key, patch: listFieldChanges(fields, remove), maxBytes: limits.valueBytes });

/** @throws `INVALID_STATE` if a peer of the cluster could not decide a patch */
export function requirePatchSupport({ inspector }: Engine): void {
  inspector.requireUpgradedCluster('patch');
}
