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
export function parseCall(signature: Signature, payload: readonly unknown[]): EventCall {
  rejectAttachments(signature, payload[0]);
  const count = countArguments(signature, payload);
  // Only the options may follow the arguments.
  if (payload.length < count || payload.length > count + 1) {
    throw createUsageError(signature, `got ${formatCount(payload.length, 'argument')}`);
  }
  return { args: payload.slice(0, count), options: payload[count] };
}

function countArguments({ args }: Signature, payload: readonly unknown[]): number {
  if (!args.at(-1)?.optional) return args.length;
  const last = payload[args.length - 1];
  // An object in the position of an optional argument is the options.
  const isOptions = typeof last === 'object' && last !== null;
  const isOmitted = last === undefined || isOptions;
  return isOmitted ? args.length - 1 : args.length;
}

function formatCount(count: number, noun: string): string {
  if (count === 0) return `no ${noun}s`;
  return count === 1 ? `1 ${noun}` : `${count} ${noun}s`;
}

function rejectAttachments(signature: Signature, first: unknown): void {
  if (!(first instanceof Attachments)) return;
  const problem = `got ${formatCount(first.count, 'binary attachment')}`;
  const hint =
    'binary data must be a whole value, not part of one, and an event may have at most 1,000 attachments';
  const takesValue = signature.args.some(({ name }) => name.includes('value'));
  if (!takesValue) throw createUsageError(signature, problem, hint);
  throw invalidValue(`a value must be entirely JSON or entirely bytes, but ${problem} inside a JSON value`, {
    hint,
  });
}
