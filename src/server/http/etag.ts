import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isDot } from '../../contract/shared-arguments.ts';
import type { OperationSpec } from '../../contract/operation.ts';
import type { Options } from '../../contract/shared-options.ts';

/**
 * Returns whether an `If-Match` or `If-None-Match` header matches the current ETag.
 *
 * Both headers use weak comparison, because a proxy that compresses a response turns its ETag into a weak
 * one.
 * @param etag `undefined` for a value without an ETag. Only `*` matches such a value.
 */
export function matchesEtag(field: string | undefined, etag: string | undefined): boolean {
  if (field === undefined) return false;
  if (field === '*') return true;
  if (etag === undefined) return false;
  const current = removeWeakMark(etag);
  return field.split(',').some((tag) => removeWeakMark(tag.trim()) === current);
}

const removeWeakMark = (tag: string): string => tag.replace(/^W\//, '');

/** Captures the text between the quotes of a strong or weak ETag. */
const TAG = /(?:W\/)?"([^"]*)"/g;
const ONLY_SEPARATORS = /^[\s,]*$/;

/** Returns the versions in a list of ETags, or `undefined` if the header is not such a list. */
function parseEtags(field: string): string[] | undefined {
  const betweenTags = field.replace(TAG, '');
  if (!ONLY_SEPARATORS.test(betweenTags)) return undefined;
  const versions = new Set<string>();
  // The ETag of a response without the JSON envelope has a suffix.
  for (const [, tag = ''] of field.matchAll(TAG)) versions.add(tag.replace(/;bare$/, ''));
  return versions.size > 0 ? [...versions] : undefined;
}

type Condition = Options & { readonly otherVersions?: readonly string[] };

/** The maximum number of ETags in `If-Match`. Each ETag costs one write attempt. */
const MAX_ETAGS = 16;

/**
 * Parses the `If-Match` and `If-None-Match` headers of a write. An ETag is usually a version. If it came from
 * a read of all siblings, it is their causal context instead, and the write replaces those siblings.
 */
export function parseConditions(
  { options }: OperationSpec,
  headers: Readonly<Record<string, string | readonly string[] | undefined>>,
  keepsSiblings: () => boolean,
): Condition {
  const match = headers['if-match'];
  const ifNoneMatch = headers['if-none-match'];
  if (match === undefined && ifNoneMatch === undefined) return {};
  if (!('ifVersion' in options)) {
    throw invalidCondition('this operation does not support If-Match or If-None-Match');
  }
  if (ifNoneMatch !== undefined) {
    const isLoneWildcard = ifNoneMatch === '*' && match === undefined;
    if (!isLoneWildcard) {
      throw invalidCondition('a write accepts either If-Match or If-None-Match: *');
    }
    return { ifVersion: null };
  }
  if (match === '*') return { ifVersion: '*' };
  const tags = parseEtags(String(match)) ?? [];
  const [tag] = tags;
  if (tag === undefined || tags.length > MAX_ETAGS) {
    throw invalidCondition(`If-Match must be *, or 1 to ${MAX_ETAGS} ETags in quotes`);
  }
  const versions = tags.filter((candidate) => isDot(candidate));
  // An ETag that is not a version can only be the causal context of siblings.
  const hasOtherTag = versions.length < tags.length;
  const hasContext = hasOtherTag && keepsSiblings();
  const allowsOneAttempt = hasContext || headers['idempotency-key'] !== undefined;
  if (tags.length > 1 && allowsOneAttempt) {
    throw invalidCondition(
      'If-Match must be a single ETag when the write replaces siblings or has an Idempotency-Key',
    );
  }
  if (hasContext) return { context: tag };
  const [ifVersion, ...otherVersions] = versions;
  if (ifVersion !== undefined) return { ifVersion, otherVersions };
  throw new RumeurError('PRECONDITION_FAILED', 'no value ever had this ETag', {
    hint: 'read the key again to get its current ETag',
  });
}

const invalidCondition = (message: string): RumeurError =>
  invalidArgument(message, 'use the ETag that a GET of the key returns');
