/** The argument of `txn`. It is one flat list, so that the transports treat it like a batch. */
import * as z from 'zod';
import { quote } from '../../plumbing/did-you-mean.ts';
import { MAX_TRANSACTION_ITEMS } from '../../model/base/list-limits.ts';
import { checkItem, parseList } from '../../contract/key-value-validation.ts';
import {
  type Argument,
  checkOption,
  defineOption,
  flagOption,
  type InferOptions,
  type ParseContext,
  textOption,
} from '../../contract/parameter-builders.ts';
import { isDot, KEY, parseWriteOptions, VALUE } from '../../contract/shared-arguments.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import type { RawOption } from '../../contract/value-codec.ts';
import type { TransactionOp, VersionCheck } from '../../model/transactions/transaction-types.ts';
import { invalidArgument } from '../../model/base/errors.ts';
import type { Engine } from '../../runtime/engine.ts';
import { parseBounds } from '../kv/writes/bounds.ts';
import {
  buildPatch,
  FIELDS as PATCH_FIELDS,
  REMOVE_OPTION,
  requirePatchSupport,
} from '../kv/writes/patch-arguments.ts';

/** A validated check or write. `bucket` is the user's name. */
export type ParsedItem = (VersionCheck | TransactionOp) & { readonly bucket: string | undefined };

const FIELDS = {
  bucket: textOption('the bucket; default: the option `bucket`'),
  version: defineOption('checks that the key has this version, or is absent if it is null', () =>
    z.string().nullable(),
  ),
  deleted: flagOption('set to true to delete the key'),
  incr: defineOption('adds this integer to a counter', () => z.int()),
  remove: REMOVE_OPTION,
  ...pickOptions('ttlMs', 'expiresAt', 'tags', 'min', 'max', 'clamp'),
};

/** An item has exactly one of these fields. Each is listed with the optional fields that it allows. */
const KINDS: Readonly<Record<string, readonly string[]>> = {
  version: ['bucket'],
  value: ['bucket', 'ttlMs', 'expiresAt', 'tags'],
  patch: ['bucket', 'remove'],
  deleted: ['bucket'],
  incr: ['bucket', 'ttlMs', 'expiresAt', 'min', 'max', 'clamp'],
};

export const ITEMS: Argument<ParsedItem[]> = {
  name: '[{ bucket, key, version or value }, ...]',
  description: `at most ${MAX_TRANSACTION_ITEMS} checks and writes. Each has a \`key\`, and one of \`version\`, \`value\`, \`patch\`, \`deleted\` and \`incr\`. All checks see the state before the writes`,
  example: [
    { key: 'frozen', version: null },
    { key: 'alice', incr: -50 },
    { key: 'bob', incr: 50 },
  ],
  schema: () => {
    const item: Record<string, z.ZodType> = {
      key: KEY.schema(),
      value: VALUE.schema().optional(),
      patch: PATCH_FIELDS.schema().optional().describe(PATCH_FIELDS.description),
    };
    for (const [name, { schema, description }] of Object.entries(FIELDS)) {
      item[name] = schema().optional().describe(description);
    }
    return z.array(z.strictObject(item)).max(MAX_TRANSACTION_ITEMS);
  },
  httpBody: 'changes',
  parse: (input, context, options) =>
    parseList(input, 'checks and writes', MAX_TRANSACTION_ITEMS).map((item, index) =>
      checkItem('item', index, () => parseItem(item, context, options)),
    ),
};

/** @throws `INVALID_STATE` if a peer of the cluster would mishandle one of the items */
export function requireItemSupport(engine: Engine, items: readonly ParsedItem[]): void {
  for (const item of items) {
    if ('patch' in item) requirePatchSupport(engine);
    const isBounded = 'min' in item || 'max' in item;
    if (isBounded) engine.inspector.requireUpgradedCluster('a bound in a transaction');
  }
}

function parseItem(input: unknown, context: ParseContext, options: RawOption): ParsedItem {
  const item = typeof input === 'object' && input !== null ? input : {};
  const { key, ...fields } = item as Record<string, unknown>;
  const names = Object.keys(fields).filter((name) => fields[name] !== undefined);
  const kind = names.find((name) => Object.hasOwn(KINDS, name));
  if (kind === undefined || fields['deleted'] === false) {
    throw invalidArgument(
      'expected one of the fields "version", "value", "patch", "deleted": true or "incr"',
      'to check that a key is absent, pass null as the version',
    );
  }
  for (const name of names) {
    const isAllowed = name === kind || KINDS[kind]?.includes(name);
    if (!isAllowed) {
      throw invalidArgument(`the field ${quote(name)} is not valid together with "${kind}"`);
    }
    if (name !== 'value' && name !== 'patch') checkOption(FIELDS, name, fields[name]);
  }
  const checked = fields as InferOptions<typeof FIELDS>;
  const { bucket, version, incr, remove, ttlMs, expiresAt, tags } = checked;
  if (typeof version === 'string' && !isDot(version)) {
    throw invalidArgument(
      `"version" must be the version of a write or null, not ${quote(version)}`,
      'use the version that entry() returns',
    );
  }
  const checkedKey = KEY.parse(key, context, options);
  if (version !== undefined) return { bucket, key: checkedKey, version };
  if (kind === 'deleted') return { bucket, key: checkedKey, value: null };
  if (kind === 'patch') {
    const text = PATCH_FIELDS.parse(fields['patch'], context, options);
    return { bucket, ...buildPatch(checkedKey, text, remove, context) };
  }
  const change =
    incr === undefined
      ? { value: VALUE.parse(fields['value'], context, options) }
      : { increment: incr, ...parseBounds(checked) };
  return { bucket, key: checkedKey, ...change, ...parseWriteOptions({ ttlMs, expiresAt, tags }) };
}
