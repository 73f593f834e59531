/*
 * The types that describe an operation: signature, permission, route and reply. Handlers are in `services`.
 */
import type * as z from 'zod';
import { invalidArgument, type RumeurError } from '../model/base/errors.ts';
import type { Access } from '../model/security/grant.ts';
import type { Argument, OptionSet } from './parameter-builders.ts';
import type * as schemas from './schemas/index.ts';
import type { BucketPolicy } from './types/bucket-policy.ts';

/**
 * The resource that a call accesses. `services/auth/required-permissions.ts` maps each kind to the required
 * grants.
 */
export type Resource =
  // For these kinds, the first argument identifies the resource. `content` means a write whose reply reveals
  // the stored value. `keyList` means a list of keys, `[key, value]` pairs or `{ key }` objects.
  | ('key' | 'content' | 'keyList' | 'topic' | 'topics' | 'lock')
  // The first argument lists checks and writes, each with its own bucket and key.
  | 'transaction'
  // For these kinds, the call's options identify the resource. `rangeContent` is `content` for a range.
  | ('range' | 'rangeContent' | 'consensusBucket')
  // `cluster` means the status of peers and buckets, but no keys. `everything` means all data. `trust` means
  // membership and tokens.
  | ('cluster' | 'everything' | 'trust')
  // The call accesses only the caller's own resources.
  | 'own';

/** An action that needs a permission. */
export interface Action {
  readonly name: string;
  readonly access: Access;
  readonly resource: Resource;
}

/** Whether an action reads or writes keys of one bucket. */
export const accessesKeys = ({ resource }: Action): boolean =>
  resource === 'key' || resource === 'content' || resource === 'keyList' || resource === 'range';

/** Whether session guarantees apply to an action. */
export const usesSession = (action: Action): boolean =>
  accessesKeys(action) || action.resource === 'transaction';

/** Whether an action needs a leader bucket. Its default bucket is not `default`. */
export const accessesLeader = ({ resource }: Action): boolean =>
  resource === 'lock' || resource === 'consensusBucket';

/** The result of an operation. Over Socket.IO, the field `ok: true` is added to it. */
export interface Reply<Value = unknown> {
  readonly value: Value;
  readonly found?: boolean;
  readonly more?: true;
  /** The position where the next page begins. Set together with `more`. */
  readonly after?: string;
  /**
   * The causal context, returned when the `siblings` option is set. Pass it to a write to replace these
   * values.
   */
  readonly context?: string | null;
  /** The new session token. Set if the call had the `session` option, and the token has changed. */
  readonly session?: string;
  /** Set if a client-side cache must not store the value, because the peer is behind the cache's feed. */
  readonly isBehind?: true;
}

/** The input of an operation: positional arguments, followed by an options object. */
export interface Signature {
  readonly name: string;
  readonly args: readonly Argument[];
  readonly options: OptionSet;
}

/** The shared output schemas. Only the code that generates the API descriptions loads them. */
export type Schemas = typeof schemas;

/**
 * An HTTP route. A `{placeholder}` in the path supplies the operation's first argument. The request body
 * supplies the next argument.
 */
export interface Route {
  readonly method: 'GET' | 'PUT' | 'PATCH' | 'POST' | 'DELETE';
  readonly path: string;
  /** Set if the reply is a list. The HTTP response wraps the list in a field with this name. */
  readonly list?: string;
  /**
   * Set if the operation returns a stored entry. The HTTP response then has an ETag, and its body may be the
   * bare value.
   */
  readonly sendsEntry?: true;
  /** Set if the response repeats the value that the request wrote. */
  readonly echoesValue?: true;
  /** The schema of the response, if it does not derive from the operation's `output`. */
  readonly output?: (shared: Schemas) => z.ZodType;
}

/** An HTTP GET route whose response never ends: NDJSON or server-sent events. */
export interface StreamRoute {
  readonly operationId: string;
  readonly summary: string;
  readonly path: string;
  readonly items: 'changes' | 'messages';
}

/** An operation without its handler. */
export interface OperationSpec extends Signature, Action {
  /** A summary that starts with a verb, such as "writes a value". */
  readonly summary: string;
  /** Builds the schema of the `Reply`. */
  readonly output: (shared: Schemas) => z.ZodObject<{ value: z.ZodType }>;
  /**
   * The bucket policies that support this operation; omitted if all do. Generated examples use the first
   * policy.
   */
  readonly policies?: readonly [BucketPolicy, ...BucketPolicy[]];
  readonly http?: Route;
  readonly httpStream?: StreamRoute;
  /** If set, the call is about this peer's own copy. It is not routed, and the handler resolves the bucket. */
  readonly isLocal?: true;
  /** If set, the operation runs even if the caller has reached its limit of pending requests. */
  readonly ignoresPendingLimit?: true;
  /**
   * If set, every successful call is written to the audit log, even when the log's rate limit is exceeded.
   */
  readonly alwaysAudited?: true;
}

/**
 * Formats a usage line such as `incr(key, by?, options?)`. The names in `last` are appended to the
 * operation's arguments.
 */
export function formatUsage({ name, args }: Signature, last: readonly string[] = ['options?']): string {
  const words = args.map((argument) => (argument.optional ? `${argument.name}?` : argument.name));
  return `${name}(${[...words, ...last].join(', ')})`;
}

/** Creates the `ARGUMENT_INVALID` error for a call that does not match its signature. */
export const createUsageError = (signature: Signature, problem: string, hint?: string): RumeurError =>
  invalidArgument(`expected ${formatUsage(signature)}, but ${problem}`, hint);
