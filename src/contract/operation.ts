import type { RumeurError } from '../model/base/errors.js';
import type { Access, Keys } from '../model/security/grant.js';
import type { BucketPolicy } from './types/bucket-policy.js';
import type { ValueLimits } from './json.js';
import type { Services } from '../services/services.js';
import type { Soon } from './maybe-promise.js';
import type { WriteOp } from '../model/write-op.js';
import type { WriteResult } from './types/rows.js';
import type { ArgumentName } from './schemas/arguments.js';
import type { OptionName, Options } from './options.js';

/** What a call is about: `access/needs.ts` says which grants each takes. */
export type Touched =
  // Its first argument; `content` where a write tells of what stands under that key.
  | ('key' | 'content' | 'pairs' | 'changes' | 'topic' | 'topics' | 'lock')
  // What its options name.
  | ('range' | 'ledBucket')
  // How peers and buckets are, without keys; anything at all; who gets in.
  | ('cluster' | 'everything' | 'trust')
  // Only what is the caller's anyway.
  | 'own';

/** Something that has to be granted. */
export interface Act {
  readonly name: string;
  readonly access: Access;
  readonly touches: Touched;
}

/** What `whoami` answers. */
export interface Identity {
  /** Of the token; `null` without one. */
  readonly name: string | null;
  readonly grants: readonly string[];
  readonly expiresAt: number | null;
}

/** Who a caller is, and what he may. */
export interface Pass {
  readonly identity: Identity;
  /**
   * Identifies the caller for fair shares: the id of its token, or one common id for anonymous clients.
   * Absent if the caller has no limits.
   */
  readonly callerId?: string | undefined;
  /** The one place that decides, for every door. */
  may(access: Access, bucket: string, keys: Keys): boolean;
  /** One more request, whatever it is. @throws `RATE_LIMITED` */
  count(): void;
  /** How doors run an operation. @throws `UNAUTHENTICATED`, `FORBIDDEN` */
  perform<C extends Caller>(
    operation: Operation<C>,
    caller: C,
    args: readonly unknown[],
    options: Options,
  ): Soon<Reply>;
  /** Begins a watch within his bound; both return the way to stop it. @throws `RATE_LIMITED` */
  watch(begin: () => () => void, since?: string): () => void;
  /** An error is about to be answered. @returns as much of it as he may know */
  told(error: RumeurError): RumeurError;
}

/** What an operation sees of who asks for it. */
export interface Caller {
  readonly service: Services;
  readonly pass: Pass;
  readonly limits: ValueLimits;
  /** One commit, within the bytes that one caller may have under way. @throws `OVERLOADED` and the service's */
  write(bucket: string, ops: readonly WriteOp[], options?: Options): Promise<WriteResult[]>;
  /** Any other write of so many bytes, within the same bound. */
  underWay<T>(bytes: number, write: () => Promise<T>): Promise<T>;
  /** Returns a signal that is aborted when the client can no longer receive the reply. */
  disconnectSignal?(): AbortSignal;
}

/** What is answered. */
export interface Reply {
  readonly value: unknown;
  readonly found?: boolean;
  readonly more?: true;
  /** With `more`: where the next page begins. */
  readonly after?: string;
  /** With the option `siblings`: what a write must name that has seen the values. */
  readonly context?: string | null;
}

/** @param args as many as the operation names, not yet checked; the optional one is `undefined` when it was left out */
export type Handler<C = Caller> = (caller: C, args: readonly unknown[], options: Options) => Soon<Reply>;

/** How something is called: the names of its arguments, and the options that may follow them. */
export interface Signature {
  readonly name: string;
  readonly args: readonly ArgumentName[];
  /** A last argument that may be left out; it is never an object. */
  readonly optional?: ArgumentName;
  readonly options: readonly OptionName[];
}

/** Where an operation is found over HTTP: `{key}` and `{peer}` in the path are its first argument, what else it takes is the body. */
export interface Route {
  readonly method: 'GET' | 'PUT' | 'POST' | 'DELETE';
  readonly path: string;
}

/** Something that a peer does for whoever asks, written once: the events, HTTP, the docs and help texts are made of it. */
export interface Operation<C = Caller> extends Signature, Act {
  /** What it does: a verb first, as in "writes a value". */
  readonly about: string;
  /** The policy of the buckets that it is for, where it is not for all. */
  readonly policy?: BucketPolicy;
  readonly http?: Route;
  readonly run: Handler<C>;
}
