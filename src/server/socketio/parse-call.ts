import { invalidValue } from '../../contract/json-validation.js';
import { createUsageError, type Signature } from '../../contract/operation.js';
import { CALLS_EVENT, MAX_PACKET_CALLS } from '../../contract/pipelining.js';
import { RumeurError } from '../../model/base/errors.js';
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

/** Whether the payload of `CALLS_EVENT` is one list of an allowed length. */
export function isCallList(payload: readonly unknown[]): payload is [unknown[]] {
  const [calls] = payload;
  if (payload.length !== 1 || !Array.isArray(calls)) return false;
  return calls.length > 0 && calls.length <= MAX_PACKET_CALLS;
}

export const isPipelinedCall = (call: unknown): call is [id: number, event: unknown, ...payload: unknown[]] =>
  Array.isArray(call) && Number.isSafeInteger(call[0]);

export const createCallListError = (): RumeurError =>
  new RumeurError(
    'ARGUMENT_INVALID',
    `"${CALLS_EVENT}" takes one list of 1 to ${MAX_PACKET_CALLS} calls of the form [id, event, ...arguments]`,
    { hint: 'use integers as ids, and send no nested list of calls, no binary data and no ack callback' },
  );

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
