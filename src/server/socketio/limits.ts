import { getHeapStatistics } from 'node:v8';
import { RumeurError } from '../../model/base/errors.js';
import type { ValueLimits } from '../../contract/json.js';
import { MAX_PAGE_BYTES } from '../../contract/limits.js';

export interface EventLimits extends ValueLimits {
  /** Clients connected at a time. */
  readonly clients: number;
  /** Watches of one client. */
  readonly watchesPerClient: number;
  /** Requests of one client that wait for the disk or for a peer. */
  readonly requestsPerClient: number;
  /** The same of all clients, and of the program that the peer is part of; a client may have as many as are still free. */
  readonly pendingWrites: number;
  /** Bytes of the pending writes of all clients. */
  readonly pendingWriteBytes: number;
  /** Bytes of one client's writes under way; and bytes of answers and changes that wait until it reads them. */
  readonly clientBufferBytes: number;
  /** Bytes of answers and changes that wait for all clients together; who leaves most of them unread is cut off. */
  readonly unreadBytes: number;
}

/** What a config need not name. */
export const DEFAULT_EVENT_LIMITS = {
  watchesPerClient: 1000,
  requestsPerClient: 10_000,
  pendingWrites: 10_000,
  pendingWriteBytes: 64 * 2 ** 20,
  clientBufferBytes: 16 * 2 ** 20,
  /** It is kept in the memory of this process, most of it twice. */
  unreadBytes: Math.min(512 * 2 ** 20, getHeapStatistics().heap_size_limit / 8),
} as const;

/** The largest message that Socket.IO takes: some values of the greatest size at once, escapes and all. */
export const maxMessageBytes = ({ valueBytes }: ValueLimits): number => 4 * valueBytes + 2 ** 20;

/** Beyond the bound at which requests are refused, and the largest answer (raw values double in the worst case). */
export const maxBacklogBytes = ({ clientBufferBytes, valueBytes }: EventLimits): number =>
  2 * (clientBufferBytes + Math.max(MAX_PAGE_BYTES, valueBytes));

export const overloaded = (message: string, hint: string): RumeurError =>
  new RumeurError('OVERLOADED', message, { hint });
