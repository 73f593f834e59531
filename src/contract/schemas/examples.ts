import type { BucketPolicy } from '../types/bucket-policy.js';
import { type ArgumentName, ARGUMENTS } from './arguments.js';
import type { Operation } from '../operation.js';
import { type Options, OPTIONS, type Schema } from '../options.js';

/** Names a bucket with a policy: examples are to work at the peer that shows them. */
export type BucketOf = (policy: BucketPolicy) => string;

export const exampleOf = (name: ArgumentName): unknown => (ARGUMENTS[name] as Schema).examples?.[0];

/** The options that an example shows: those that have one of their own, and a bucket of the policy that it takes. */
export function exampleOptions(
  { options, policy }: Pick<Operation, 'options' | 'policy'>,
  bucketOf: BucketOf,
): Options {
  const shown = options.flatMap((name) => (OPTIONS[name].examples ?? []).map((example) => [name, example]));
  return { ...Object.fromEntries(shown), ...(policy ? { bucket: bucketOf(policy) } : {}) } as Options;
}

/** The arguments of an event, as an example. */
export function exampleCall(
  event: Pick<Operation, 'args' | 'optional' | 'options' | 'policy'>,
  bucketOf: BucketOf,
): unknown[] {
  const args = [...event.args, ...(event.optional ? [event.optional] : [])].map(exampleOf);
  const options = exampleOptions(event, bucketOf);
  return Object.keys(options).length === 0 ? args : [...args, options];
}
