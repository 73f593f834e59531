import type { OperationSpec } from '../../contract/operation.js';
import { CLIENTS_PATH, ATTACHED_PREFIX } from '../../net/paths.js';

/** Returns the name of a bucket with this policy, so that an example works at the peer that shows it. */
export type ExampleBucket = (policy: string) => string;

/** Returns the options that have an example, and a bucket that supports the operation. */
export function exampleOptions(
  { options, policies }: OperationSpec,
  exampleBucket: ExampleBucket,
): Readonly<Record<string, unknown>> {
  const shown = Object.entries(options).flatMap(([name, { example }]) =>
    example === undefined ? [] : [[name, example] as const],
  );
  return { ...Object.fromEntries(shown), ...(policies && { bucket: exampleBucket(policies[0]) }) };
}

/** Returns the arguments of an example event. */
export function exampleCall(operation: OperationSpec, exampleBucket: ExampleBucket): unknown[] {
  const args = operation.args.map(({ example }) => example);
  const options = exampleOptions(operation, exampleBucket);
  return Object.keys(options).length === 0 ? args : [...args, options];
}

/** Returns the JavaScript call that connects a Socket.IO client to the peer whose HTTP API is at `url`. */
export function formatConnectCall(url: string): string {
  const origin = url.slice(0, -ATTACHED_PREFIX.length);
  // In `http://rumeur` the suffix is the host name.
  const isShared = url.endsWith(ATTACHED_PREFIX) && !origin.endsWith('/');
  return isShared ? `io("${origin}", { path: "${CLIENTS_PATH}" })` : `io("${url}")`;
}
