import { invalidValue } from '../../contract/json-validation.ts';
import { isLongInteger } from '../../contract/long-integer.ts';
import { createUsageError, type Signature } from '../../contract/operation.ts';
import { CALLS_EVENT, MAX_PACKET_CALLS, splitValues } from '../../contract/pipelining.ts';
import { invalidArgument, type RumeurError } from '../../model/base/errors.ts';
import { Attachments } from './codec.ts';
import type { CallHeader } from '../../contract/client-handshake.ts';
import { isRecord } from '../../model/base/is-json.ts';

/** The payload of an event. The dispatcher validates both parts. */
export interface EventCall {
  readonly args: readonly unknown[];
  readonly options: unknown;
}

/**
 * Splits the payload of an event into arguments and options.
 * @throws `ARGUMENT_INVALID` for a wrong number of arguments; `VALUE_INVALID` for binary data inside a value
 */
export function parseCall(
  signature: Signature,
  payload: readonly unknown[],
  { session }: CallHeader = {},
): EventCall {
  rejectAttachments(signature, payload[0]);
  const count = countArguments(signature, payload);
  // Only the options may follow the arguments.
  if (payload.length < count || payload.length > count + 1) {
    throw createUsageError(signature, `got ${formatCount(payload.length, 'argument')}`);
  }
  // The dispatcher takes a session token as an option, because plain Socket.IO clients pass it that way.
  const options =
    session === undefined ? payload[count] : { session, ...toRecord(payload[count], 'options') };
  return { args: payload.slice(0, count), options };
}

/** The dispatcher validates the field `session`. @throws `ARGUMENT_INVALID` */
export function parseHeader(header: unknown): CallHeader {
  const { notAfter = 0, deadline = 0, elapsedMs = 0, requires } = toRecord(header, 'header');
  const hasValidTimes = typeof notAfter === 'number' && typeof deadline === 'number';
  const hasValidAge = Number.isSafeInteger(elapsedMs) && (elapsedMs as number) >= 0;
  const hasValidCondition = requires === undefined || requires === 'leader' || requires === 'own-copy';
  if (hasValidTimes && hasValidAge && hasValidCondition) return header as CallHeader;
  throw invalidArgument(
    'the header of a call has an invalid field',
    '"notAfter" and "deadline" must be numbers, "elapsedMs" must be a whole number, and "requires" must be "leader" or "own-copy"',
  );
}

function toRecord(value: unknown, part: string): Record<string, unknown> {
  if (isRecord(value)) return value;
  throw invalidArgument(`the ${part} of a call must be an object`);
}

export interface CallList {
  readonly calls: readonly unknown[];
  /** The attached value of each call. */
  readonly values: readonly (Uint8Array | undefined)[];
}

/** Returns `undefined` unless the payload of `CALLS_EVENT` is a list of an allowed length, with its values. */
export function parseCallList(payload: readonly unknown[]): CallList | undefined {
  const [calls, lengths, bytes, ...extra] = payload;
  if (!Array.isArray(calls) || calls.length === 0 || calls.length > MAX_PACKET_CALLS) return undefined;
  if (payload.length === 1) return { calls, values: [] };
  if (!(bytes instanceof Uint8Array) || extra.length > 0) return undefined;
  if (!Array.isArray(lengths) || !lengths.every(isLength)) return undefined;
  if (lengths.length !== calls.length) return undefined;
  const hasStrayValue = calls.some((call, i) => lengths[i] !== 0 && !isSetCall(call));
  if (hasStrayValue) return undefined;
  const total = lengths.reduce((sum, length) => sum + length, 0);
  return total === bytes.length ? { calls, values: splitValues({ lengths, bytes }) } : undefined;
}

const isSetCall = (call: unknown): boolean => isPipelinedCall(call) && call[1] === 'set';

const isLength = (length: unknown): length is number =>
  Number.isSafeInteger(length) && (length as number) >= 0;

export const isPipelinedCall = (call: unknown): call is [id: number, event: unknown, ...payload: unknown[]] =>
  Array.isArray(call) && Number.isSafeInteger(call[0]);

export const createCallListError = (): RumeurError =>
  invalidArgument(
    `"${CALLS_EVENT}" takes one list of 1 to ${MAX_PACKET_CALLS} calls of the form [id, event, header, ...arguments]`,
    'use integers as ids, and send no nested list of calls, no ack callback, and no binary data except attached values',
  );

function countArguments({ args }: Signature, payload: readonly unknown[]): number {
  if (!args.at(-1)?.optional) return args.length;
  const last = payload[args.length - 1];
  // An object in the position of an optional argument is the options.
  const isOptions = typeof last === 'object' && last !== null && !isLongInteger(last);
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
    'binary data must be a whole value, not part of one, and an event may have at most 25,000 attachments';
  const takesValue = signature.args.some(({ name }) => name.includes('value'));
  if (!takesValue) throw createUsageError(signature, problem, hint);
  throw invalidValue(`a value must be entirely JSON or entirely bytes, but ${problem} inside a JSON value`, {
    hint,
  });
}
