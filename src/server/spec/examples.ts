import type { OperationSpec } from '../../contract/operation.ts';
import { CLIENTS_PATH, ATTACHED_PREFIX } from '../../net/url-paths.ts';

/**
 * Returns the name of a bucket with the given policy, so that the examples work on the peer that serves the
 * docs.
 */
export type ExampleBucket = (policy: string) => string;

/**
 * Returns the options for an example call: every option that has an example value, and a bucket that supports
 * the operation.
 */
export function exampleOptions(
  { options, policies }: OperationSpec,
  exampleBucket: ExampleBucket,
): Readonly<Record<string, unknown>> {
  const shown: Record<string, unknown> = {};
  for (const [name, { example }] of Object.entries(options)) {
    if (example !== undefined) shown[name] = example;
  }
  if (policies) shown['bucket'] = exampleBucket(policies[0]);
  return shown;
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
  // Exclude the url `http://rumeur`. It ends with `ATTACHED_PREFIX` too, but `rumeur` is its host name and
  // not a path.
  const isShared = url.endsWith(ATTACHED_PREFIX) && !origin.endsWith('/');
  return isShared ? `io("${origin}", { path: "${CLIENTS_PATH}" })` : `io("${url}")`;
}
