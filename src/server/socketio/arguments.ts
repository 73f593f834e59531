import { RumeurError } from '../../model/base/errors.js';
import { describe, invalid } from '../../contract/json.js';
import type { Signature } from '../../contract/operation.js';
import { checkOption, type Options } from '../../contract/options.js';
import { Attachments } from './codec.js';

export interface Call {
  /** As many as the signature names, not yet checked; the optional one is `undefined` when it was left out. */
  readonly args: readonly unknown[];
  readonly options: Options;
}

/** @throws `ARGUMENT_INVALID` saying what was expected; `VALUE_INVALID` for binary data where a value belongs */
export function parseCall(signature: Signature, given: readonly unknown[]): Call {
  const { args } = signature;
  refuseAttachments(signature, given[0]);
  const hasOptional = signature.optional !== undefined && isNoObject(given[args.length]);
  const taken = args.length + (hasOptional ? 1 : 0);
  if (given.length < args.length || given.length > taken + 1) {
    throw misused(
      signature,
      `it came with ${given.length === 0 ? 'no' : given.length} argument${given.length === 1 ? '' : 's'}`,
    );
  }
  return { args: given.slice(0, taken), options: parseOptions(signature, given[taken]) };
}

/** `get(key, options?)` */
export function usage({ name, args, optional }: Signature): string {
  const words = [...args, ...(optional === undefined ? [] : [`${optional}?`]), 'options?'];
  return `${name}(${words.join(', ')})`;
}

const isNoObject = (value: unknown): boolean =>
  value !== undefined && (typeof value !== 'object' || value === null);

const misused = (signature: Signature, what: string, hint?: string): RumeurError =>
  new RumeurError(
    'ARGUMENT_INVALID',
    `expected ${usage(signature)}, but ${what}`,
    hint === undefined ? {} : { hint },
  );

function refuseAttachments(signature: Signature, first: unknown): void {
  if (!(first instanceof Attachments)) return;
  const what = `it came with ${first.count} binary attachment${first.count === 1 ? '' : 's'}`;
  const hint = 'bytes are a value of their own, and not a part of one; 1,000 of them at most';
  if (!signature.args.some((arg) => arg.includes('value'))) throw misused(signature, what, hint);
  throw invalid(`a value is JSON or bytes, but ${what}`, { hint });
}

function parseOptions(signature: Signature, given: unknown): Options {
  if (given === undefined) return {};
  if (typeof given !== 'object' || given === null || Array.isArray(given)) {
    throw misused(
      signature,
      `options is ${describe(given)}`,
      'after the arguments comes an object, or nothing',
    );
  }
  for (const [name, value] of Object.entries(given))
    checkOption(signature.options, name, value, (what, hint) => misused(signature, what, hint));
  return given;
}
