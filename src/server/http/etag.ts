import { RumeurError } from '../../model/base/errors.js';
import { isDot } from '../../contract/arguments.js';
import type { OperationSpec } from '../../contract/operation.js';
import type { Options } from '../../contract/options.js';

/**
 * Returns whether an `If-Match` or `If-None-Match` field names the current entity tag.
 *
 * The comparison is weak for both fields, because a proxy that compresses a response marks its tag as weak.
 * @param etag `undefined` for a value without a tag, which only `*` matches
 */
export function matchesEtag(field: string | undefined, etag: string | undefined): boolean {
  if (field === undefined) return false;
  if (field === '*') return true;
  return (
    etag !== undefined && field.split(',').some((tag) => removeWeakMark(tag.trim()) === removeWeakMark(etag))
  );
}

const removeWeakMark = (tag: string): string => tag.replace(/^W\//, '');

const TAG = /(?:W\/)?"([^"]*)"/g;

/** Returns the versions that a list of entity tags names, or `undefined` if the field is not such a list. */
export function parseEtags(field: string): string[] | undefined {
  const tags = [...field.matchAll(TAG)].map(([, tag = '']) => tag.replace(/;bare$/, ''));
  return tags.length > 0 && /^[\s,]*$/.test(field.replace(TAG, '')) ? [...new Set(tags)] : undefined;
}

type Condition = Options & { readonly otherVersions?: readonly string[] };

/** Each tag of an `If-Match` list costs one attempt to write. */
const MAX_ETAGS = 16;

/** `If-Match` and `If-None-Match` of a write: where all siblings were read the tag is the context of them, which the write replaces. */
export function parseConditions(
  { options }: OperationSpec,
  headers: Readonly<Record<string, string | readonly string[] | undefined>>,
  keepsSiblings: () => boolean,
): Condition {
  const [match, noMatch] = [headers['if-match'], headers['if-none-match']];
  if (match === undefined && noMatch === undefined) return {};
  if (!('ifVersion' in options)) throw invalidCondition('this takes no condition');
  if (noMatch !== undefined) {
    if (noMatch !== '*' || match !== undefined)
      throw invalidCondition('a write takes If-Match, or If-None-Match: *');
    return { ifVersion: null };
  }
  if (match === '*') return { ifVersion: '*' };
  const tags = parseEtags(String(match)) ?? [];
  const [tag] = tags;
  if (tag === undefined || tags.length > MAX_ETAGS)
    throw invalidCondition(`If-Match must be *, or 1 to ${MAX_ETAGS} ETags in quotes`);
  const [ifVersion, ...otherVersions] = tags.filter((one) => isDot(one));
  const hasContext = !tags.every((one) => isDot(one)) && keepsSiblings();
  if (tags.length > 1 && (hasContext || headers['idempotency-key'] !== undefined))
    throw invalidCondition('If-Match must be a single ETag for siblings, and with an Idempotency-Key');
  if (hasContext) return { context: tag };
  if (ifVersion !== undefined) return { ifVersion, otherVersions };
  throw new RumeurError('PRECONDITION_FAILED', 'no value ever had this ETag', {
    hint: 'read the key again, and decide anew',
  });
}

const invalidCondition = (message: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', message, { hint: 'take the ETag from the answer to a GET of the key' });
