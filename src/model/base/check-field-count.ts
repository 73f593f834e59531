import { RumeurError } from './errors.ts';
import { splitJson } from './json-text.ts';

/** The maximum number of top-level fields of a record or a patch. Each takes far more of the heap than its text. */
const MAX_FIELDS = 100_000;
/** The length of `"":0,`. */
const MIN_FIELD_LENGTH = 5;

/** @param json an object @throws RumeurError `TOO_LARGE` */
export function checkFieldCount(subject: 'record' | 'patch', json: string): void {
  if (json.length <= MIN_FIELD_LENGTH * MAX_FIELDS) return;
  const count = splitJson(json).length;
  if (count <= MAX_FIELDS) return;
  throw new RumeurError(
    'TOO_LARGE',
    `the ${subject} would have ${count} fields; the limit is ${MAX_FIELDS}`,
    {
      hint: 'nothing was written; spread the fields over several keys',
    },
  );
}
