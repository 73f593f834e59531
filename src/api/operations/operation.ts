import type { BucketPolicy } from '../bucket-policy.js';
import type { ValueLimits } from '../json.js';
import type { PeerService, Soon, WriteOp, WriteResult } from '../service.js';
import type { ArgumentName } from './argument-schemas.js';
import type { OptionName, Options } from './options.js';

/** What an operation sees of who asks for it. */
export interface Caller {
  readonly service: PeerService;
  readonly limits: ValueLimits;
  /** One commit, within the bytes that one caller may have under way. @throws `OVERLOADED` and the service's */
  write(bucket: string, ops: readonly WriteOp[], options?: Options): Promise<WriteResult[]>;
  /** Any other write of so many bytes, within the same bound. */
  underWay<T>(bytes: number, write: () => Promise<T>): Promise<T>;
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
export interface Operation<C = Caller> extends Signature {
  /** What it does: a verb first, as in "writes a value". */
  readonly about: string;
  /** What it may touch. */
  readonly access: 'read' | 'write' | 'administer';
  /** The policy of the buckets that it is for, where it is not for all. */
  readonly policy?: BucketPolicy;
  readonly http?: Route;
  readonly run: Handler<C>;
}
