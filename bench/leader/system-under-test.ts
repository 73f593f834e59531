import type { Socket } from 'node:net';

/** A connection to the leader, on which many calls may wait. A call that fails rejects. */
export interface LeaderConnection {
  set(key: string, json: string): Promise<unknown>;
  /** A linearizable read; the answer as it came. */
  get(key: string): Promise<Buffer>;
  close(): void;
}

/** Three processes that have a leader. */
export interface SystemUnderTest {
  readonly pids: readonly number[];
  connect(): Promise<LeaderConnection>;
  stop(): Promise<void>;
}

export interface PendingCall {
  readonly resolve: (answer: Buffer) => void;
  readonly reject: (error: Error) => void;
}

/** The calls of one turn leave in one write, as those of a good client do. */
export function coalesceWrites(socket: Socket): void {
  if (socket.writableCorked > 0) return;
  socket.cork();
  process.nextTick(() => socket.uncork());
}
