/** The constants that a client needs to connect to a peer, and the handshake of `rumeur/client`. */
import { RumeurError } from '../model/base/errors.ts';
import type { StreamItem } from './invoker.ts';
import type { ValueLimits } from './json-validation.ts';

export { CLIENTS_PATH, parsePeerUrl } from '../model/base/addresses.ts';

/**
 * A library client sends this object as `auth`, together with its `timeoutMs` and `isBrowser`. The peer refuses
 * any other `protocol` with `PROTOCOL_MISMATCH`. It treats the client differently from a plain Socket.IO client:
 * - It sends `LIMITS_EVENT` first, and exchanges values as their stored text.
 * - It accepts pipelined calls, each with a `CallHeader`.
 * - It sends `STOPPING_EVENT` before a shutdown or a decommission, and serves the client until it disconnects.
 * - It starts every stream with a marker, which is an event without a key or topic. The marker of a watch has
 *   the cursor at which the watch starts, and further markers bring that cursor up to date.
 * - If `auth` also has `ITEMS_HANDSHAKE`, it sends the items and markers of all streams in `ITEMS_EVENT`.
 */
export const LIBRARY_HANDSHAKE = { values: 'stored', protocol: 2 } as const;

/** A client of 0.1.0 lacks it, and a peer of 0.1.0 ignores it. Each item then has an event that names one stream. */
export const ITEMS_HANDSHAKE = { items: true } as const;

/** Its argument is a list of `ItemGroup`. */
export const ITEMS_EVENT = 'items';

/** Each of the streams receives all of the items. */
export interface ItemGroup {
  readonly ids: readonly string[];
  readonly items: readonly StreamItem[];
}

/** A one-shot command of the CLI adds this to its `auth`. It asks for a spare slot if the peer is full. */
export const COMMAND_HANDSHAKE = { command: true } as const;

export const createClientMismatchError = (): RumeurError =>
  new RumeurError(
    'PROTOCOL_MISMATCH',
    'the client and the peer use different versions of the client protocol',
    {
      hint: 'install the same version of Rumeur in the application and on the peers',
    },
  );

/** The first event that a library client receives. Its argument is `LibraryLimits`. */
export const LIMITS_EVENT = 'limits';

export interface LibraryLimits extends ValueLimits {
  /** The peer's version of the client protocol. */
  readonly protocol: number;
  /** The maximum message size in bytes. The peer disconnects a client that exceeds it. */
  readonly messageBytes: number;
}

/** The protocol's own fields of a call. They travel beside the caller's options. */
export interface CallHeader {
  /** The peer rejects a call that it reads after this time, in milliseconds of `PeerReport.clockMs`. */
  readonly notAfter?: number | undefined;
  /** A steady upload extends `notAfter`, at most to this time. */
  readonly deadline?: number | undefined;
  /** How long ago the application made the call, if that was not just now. The call's deadline counts from then. */
  readonly elapsedMs?: number | undefined;
  readonly requires?: ReplayCondition | undefined;
  /** The token of an explicit session. Without it, the call belongs to the session of its connection. */
  readonly session?: string | undefined;
}

/**
 * Makes sure that the store that executes a replay has the effects of the earlier attempts.
 * - `leader`: the bucket must be a leader bucket.
 * - `own-copy`: the peer must not forward the write, except in a leader bucket.
 */
export type ReplayCondition = 'leader' | 'own-copy';

/** The `details` of the error for an attempt that did not meet its `ReplayCondition`, and had no effect. */
export const CONDITION_NOT_MET = { reason: 'replay-condition' } as const;

/** The `details` of the error for a call that needs a copy which this peer is not meant to have. */
export const NOT_HELD = { reason: 'not-held' } as const;

/** The `details` of an error for a request that was late, or that reached a peer that is stopping or catching up. */
export const NOT_STARTED = { started: false } as const;

/** Requests a `PeerReport`. Its argument says whether the report must list the other peers. */
export const PROBE_EVENT = 'probe';

export const STOPPING_EVENT = 'stopping';

/**
 * Carries a `SessionUpdate` to the peer, and has no reply. The peer treats all calls without an explicit session
 * as one session, and reports the changes of that session in the field `seen` of its reply packets.
 */
export const SESSION_EVENT = 'seen';

/** A change of what a plain client has seen. Both fields are session tokens. Only a client sends `removed`. */
export interface SessionUpdate {
  readonly added?: string | undefined;
  readonly removed?: string | undefined;
}

/**
 * The peer emits this event before the JWT of a connection expires, if the client's `auth` had `refresh: true`.
 * The client acknowledges it with a new token of the same subject, or with `null` if it has none.
 */
export const TOKEN_EVENT = 'token';

/** A call waits at a peer for at most this share of its client's timeout, so that the error arrives in time. */
export const WAIT_SHARE = 0.8;
