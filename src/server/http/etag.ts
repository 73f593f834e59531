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
