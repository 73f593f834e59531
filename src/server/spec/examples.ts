import type { OperationSpec } from '../../contract/operation.js';

/** Returns the name of a bucket with this policy, so that an example works at the peer that shows it. */
export type BucketOf = (policy: string) => string;

/** Returns the options that have an example, and a bucket that supports the operation. */
export function exampleOptions(
  { options, policies }: OperationSpec,
  bucketOf: BucketOf,
): Readonly<Record<string, unknown>> {
  const shown = Object.entries(options).flatMap(([name, { example }]) =>
    example === undefined ? [] : [[name, example] as const],
  );
  return { ...Object.fromEntries(shown), ...(policies && { bucket: bucketOf(policies[0]) }) };
}

/** Returns the arguments of an example event. */
export function exampleCall(operation: OperationSpec, bucketOf: BucketOf): unknown[] {
  const args = operation.args.map(({ example }) => example);
  const options = exampleOptions(operation, bucketOf);
  return Object.keys(options).length === 0 ? args : [...args, options];
}
