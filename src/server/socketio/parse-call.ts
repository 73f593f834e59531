import { invalidValue } from '../../contract/json-validation.js';
import { createUsageError, type Signature } from '../../contract/operation.js';
import { Attachments } from './codec.js';

/** The payload of an event. The dispatcher validates both parts. */
export interface EventCall {
  readonly args: readonly unknown[];
  readonly options: unknown;
}

/**
 * Splits the payload of an event into arguments and options.
 * @throws `ARGUMENT_INVALID` for a wrong number of arguments; `VALUE_INVALID` for binary data inside a value
 */
export function parseCall(signature: Signature, given: readonly unknown[]): EventCall {
  const { args } = signature;
  rejectAttachments(signature, given[0]);
  const omitsLast = args.at(-1)?.optional === true && !isPrimitive(given[args.length - 1]);
  const count = omitsLast ? args.length - 1 : args.length;
  if (given.length < count || given.length > count + 1) {
    const found = `${given.length === 0 ? 'no' : given.length} argument${given.length === 1 ? '' : 's'}`;
    throw createUsageError(signature, `got ${found}`);
  }
  return { args: given.slice(0, count), options: given[count] };
}

const isPrimitive = (value: unknown): boolean =>
  value !== undefined && (typeof value !== 'object' || value === null);

function rejectAttachments(signature: Signature, first: unknown): void {
  if (!(first instanceof Attachments)) return;
  const problem = `got ${first.count} binary attachment${first.count === 1 ? '' : 's'}`;
  const hint =
    'binary data must be a whole value, not part of one, and an event may have at most 1,000 attachments';
  if (!signature.args.some(({ name }) => name.includes('value'))) {
    throw createUsageError(signature, problem, hint);
  }
  throw invalidValue(`a value must be entirely JSON or entirely bytes, but ${problem} inside a JSON value`, {
    hint,
  });
}
