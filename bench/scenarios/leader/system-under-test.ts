import type { Socket } from 'node:net';

export const VOTERS = 3;

/** A connection to the leader that supports concurrent calls. A failed call rejects. */
export interface LeaderConnection {
  set(key: string, json: string): Promise<unknown>;
  /** A linearizable read, which is the default of both systems. */
  get(key: string): Promise<unknown>;
  close(): void;
}

/** A cluster of three processes with an elected leader. */
export interface SystemUnderTest {
  connect(): Promise<LeaderConnection>;
  stop(): Promise<void>;
}

export interface PendingCall {
  readonly resolve: (answer: Buffer) => void;
  readonly reject: (error: Error) => void;
}

/** Batches the calls of one event loop tick into one socket write, as a good client library does. */
export function coalesceWrites(socket: Socket): void {
  if (socket.writableCorked > 0) return;
  socket.cork();
  process.nextTick(() => socket.uncork());
}
