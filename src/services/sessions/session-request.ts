/** The option `session` inside a peer and between peers: a token, with a prefix if it is a plain client's. */
import { isId } from '../../model/base/ids.js';
import {
  createInvalidSessionError,
  isCoarse,
  listWitnesses,
  parseSession,
  type Session,
  type SessionRow,
} from '../../model/base/session-token.js';
import { MAX_SESSION_WAIT_MS } from './session-waiters.js';

/** Such as `plain250:`, where the number is `plainWaitMs`. */
const PLAIN_PREFIX = /^plain(\d{1,4}):/;
/** Every shard of a call checks the coarse rows. An issued token has less than half as many intervals. */
const MAX_COARSE_INTERVALS = 256;
const MAX_WITNESSES = 2_048;

export interface SessionRequest {
  readonly session: Session;
  readonly coarseRows: readonly SessionRow[];
  /** How long the call of a plain client may wait. `undefined` for an explicit session. */
  readonly plainWaitMs: number | undefined;
}

export const formatRequest = (token: string, plainWaitMs: number | undefined): string =>
  plainWaitMs === undefined ? token : `plain${plainWaitMs}:${token}`;

/** Parses untrusted input. @throws `SESSION_INVALID` */
export function parseRequest(text: string): SessionRequest {
  const [prefix = '', waitMs] = PLAIN_PREFIX.exec(text) ?? [];
  const session = parseSession(text.slice(prefix.length));
  const rows = [...session.rows.values()];
  if (!rows.every((row) => isCoarse(row) || isId(row.writerId))) {
    throw createInvalidSessionError('has an invalid writer id');
  }
  const coarseRows = rows.filter(isCoarse);
  if (coarseRows.flatMap(listWitnesses).length > MAX_WITNESSES) {
    throw createInvalidSessionError('names too many peers');
  }
  // Each interval is a pair of numbers.
  const intervalCount = coarseRows.reduce((sum, { seqs }) => sum + seqs.length / 2, 0);
  if (intervalCount > MAX_COARSE_INTERVALS) {
    throw createInvalidSessionError('has too many coarse rows');
  }
  const plainWaitMs = waitMs === undefined ? undefined : Math.min(Number(waitMs), MAX_SESSION_WAIT_MS);
  return { session, coarseRows, plainWaitMs };
}
