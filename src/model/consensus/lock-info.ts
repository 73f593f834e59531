/** An `exclusive` lock has one holder. A `shared` lock can have several holders, all in shared mode. */
export type LockMode = 'exclusive' | 'shared';

/** One holder or waiter of a lock. A waiter has no fencing token. */
export interface LockInfo {
  readonly name: string;
  readonly mode: LockMode;
  readonly by: string;
  readonly fencingToken?: number;
}
