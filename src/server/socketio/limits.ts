import { getHeapStatistics } from 'node:v8';
import { type ErrorBody, RumeurError } from '../../model/base/errors.ts';
import { MAX_VALUE_BYTES } from '../../model/base/stored-value.ts';
import type { ValueLimits } from '../../contract/json-validation.ts';
import { MAX_PAGE_BYTES } from '../../contract/limits.ts';

export interface EventLimits extends ValueLimits {
  /** The maximum number of connected clients. */
  readonly clients: number;
  /** The maximum number of watches per client. */
  readonly watchesPerClient: number;
  /**
   * The maximum number of pending requests per client. A request is pending while it waits for the disk or
   * for another peer.
   */
  readonly requestsPerClient: number;
  /**
   * The maximum number of pending requests, in total for all clients and the host application. As the total
   * approaches this limit, each client's own limit is reduced to the capacity that is still free.
   */
  readonly pendingWrites: number;
  /** The maximum total size of the pending writes of all clients, in bytes. */
  readonly pendingWriteBytes: number;
  /**
   * The maximum size of one client's pending writes, in bytes. The same limit applies separately to the
   * responses and changes that the client has not read yet.
   */
  readonly clientBufferBytes: number;
  /**
   * The maximum total size of the responses and changes that clients have not read yet, in bytes. Above this
   * limit, the clients with the largest backlogs are disconnected.
   */
  readonly unreadBytes: number;
}

/** Defaults for the limits that a config may omit. */
export const DEFAULT_EVENT_LIMITS = {
  watchesPerClient: 10_000,
  requestsPerClient: 10_000,
  pendingWrites: 10_000,
  pendingWriteBytes: 64 * 2 ** 20,
  clientBufferBytes: 16 * 2 ** 20,
  /** Kept well below the heap limit, because the process holds most unread data in two copies. */
  unreadBytes: Math.min(512 * 2 ** 20, getHeapStatistics().heap_size_limit / 8),
} as const;

/** A message has room for this many values of the maximum size, or for fewer with escapes. */
const VALUES_PER_MESSAGE = 4;
/** Escapes can double the largest value or batch. A larger message would only fill the heap. */
const MAX_ESCAPED_BYTES = 2 * MAX_VALUE_BYTES;
/** The room in a message for keys and options. */
const MESSAGE_OVERHEAD_BYTES = 2 ** 20;

/** The size of the largest Socket.IO message or HTTP request body that a peer accepts. */
export const maxMessageBytes = ({ valueBytes }: ValueLimits): number =>
  Math.min(VALUES_PER_MESSAGE * valueBytes, MAX_ESCAPED_BYTES) + MESSAGE_OVERHEAD_BYTES;

/**
 * The backlog size at which a client is disconnected. It is based on `clientBufferBytes` (the size at which
 * requests are rejected) plus the size of the largest response. The sum is doubled because escaping can
 * double the size of a response.
 */
export const maxBacklogBytes = ({ clientBufferBytes, valueBytes }: EventLimits): number =>
  2 * (clientBufferBytes + Math.max(MAX_PAGE_BYTES, valueBytes));

export const overloaded = (message: string, hint: string): RumeurError =>
  new RumeurError('OVERLOADED', message, { hint });

/** Converts the reason for refusing a connection. Socket.IO sends only `message` and `data` to the client. */
export function toRefusal(error: RumeurError): Error & { readonly data: ErrorBody } {
  return Object.assign(new Error(`${error.code}: ${error.message}`), { data: error.toBody() });
}
