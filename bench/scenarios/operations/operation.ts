/**
 * The definition of a timed operation. Each interface of Rumeur that offers it has a function, and so has one
 * rival. The function prepares whatever its call needs, and returns that call. A call throws if its result is wrong.
 */
import type { Redis } from 'ioredis';
import type { Database } from '../../../src/index.ts';
import type { BucketName } from './buckets.ts';
import type { EtcdClient } from './callers/etcd-client.ts';
import type { HttpClient } from './callers/http-client.ts';
import type { RunCommand } from './callers/run-program.ts';

export interface Workload {
  /** The size of the input, in its unit. */
  readonly size: number;
  readonly callers: number;
  /** No other row has keys with this prefix. */
  readonly prefix: string;
  /** The addresses of the three peers, or that of the rival's primary or leader. */
  readonly urls: readonly string[];
  /** The build of Rumeur. */
  readonly checkout: string;
  /** Registers a step that follows the last window, such as a check of the stored data. The newest runs first. */
  readonly atEnd: (step: () => unknown) => void;
}

/**
 * @param key starts with the prefix, and belongs to the caller: no concurrent call has it, or an extension of it
 * @param index counts the calls of all callers
 * @param caller the position of the caller, from 0
 */
export type Call = (key: string, index: number, caller: number) => Promise<unknown>;

export type Prepare<Target> = (target: Target, workload: Workload) => Call | Promise<Call>;

export interface Input {
  readonly unit: string;
  readonly small: number;
  readonly large: number;
}

/** Data that is stored once for each size. Each operation leaves it as it was. */
export interface Fixture {
  rumeur(db: Database, size: number): Promise<unknown>;
  redis(redis: Redis, size: number): Promise<unknown>;
}

export interface Operation {
  readonly name: string;
  /** The adapter through which `library` calls the database. */
  readonly adapter?: string;
  readonly input?: Input;
  /** The numbers of concurrent callers. Default: many, and one. */
  readonly callers?: readonly number[];
  /** The buckets that must exist, apart from `default`. */
  readonly buckets?: readonly BucketName[];
  /** The data that must exist. */
  readonly fixture?: Fixture;
  /** Runs at an embedded peer, through `openShared` and through the cluster client. */
  readonly library?: Prepare<Database>;
  /** Runs only through the cluster client. */
  readonly client?: Prepare<Database>;
  readonly http?: Prepare<HttpClient>;
  readonly cli?: Prepare<RunCommand>;
  readonly redis?: Prepare<Redis>;
  readonly etcd?: Prepare<EtcdClient>;
}

export const toCallerKey = ({ prefix }: Workload, caller: number): string => `${prefix}${caller}:`;

export function check(actual: unknown, expected: unknown): void {
  if (actual !== expected) throw new Error(`expected ${String(expected)}, got ${String(actual)}`);
}

/** Adds a check of the stored data to a call whose result proves nothing. `verify` gets the key of the first caller. */
export function checkAtEnd(workload: Workload, call: Call, verify: (key: string) => Promise<void>): Call {
  workload.atEnd(() => verify(toCallerKey(workload, 0)));
  return call;
}
