/** Makes a sync check wait for its writes, instead of returning at the first obstacle. */
export interface SyncWait {
  /** A value of `performance.now()`. */
  readonly deadline: number;
  readonly disconnected: AbortSignal | undefined;
}

export const startWait = (timeoutMs: number, disconnected: AbortSignal | undefined): SyncWait => ({
  deadline: performance.now() + timeoutMs,
  disconnected,
});

export const getRemainingMs = ({ deadline, disconnected }: SyncWait): number =>
  disconnected?.aborted ? 0 : Math.max(0, Math.ceil(deadline - performance.now()));
