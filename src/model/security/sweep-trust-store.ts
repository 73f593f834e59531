/** Reclaims the records of ended tokens. "Security records" in docs/internals/security.md explains the rules. */
import { getOrCreate } from '../base/collections.ts';
import type { RecordOf, SignedRecord } from './signed-record.ts';
import { getTokenSerial, type TokenTable } from './token-table.ts';
import type { TrustState } from './trust-state.ts';
import type { StatementOf } from './trust-statement-schemas.ts';
import type { TrustStore } from './trust-store.ts';

const SWEEPS_PER_RETENTION = 16;
const MAX_SWEEP_INTERVAL_MS = 600_000;
/** With more token records than this, issuers purge their ended tokens before the retention time is over. */
const EARLY_PURGE_RECORDS = 40_000;
/** A key gets a new peer id with each data directory. It keeps this many of them. */
const KEPT_PEER_IDS = 16;

/** How often a peer looks for records to reclaim. The retention time is `gossip.evictAfterMs`. */
export const getSweepIntervalMs = (retentionMs: number): number =>
  Math.min(retentionMs / SWEEPS_PER_RETENTION, MAX_SWEEP_INTERVAL_MS);

/**
 * Signs a purge for each issuer that has tokens which expired or were revoked long ago. The caller must be in
 * sync with its neighbours, or a purge could end a token that has not arrived yet.
 * @param now milliseconds since 1970. It must not be ahead of the true time.
 */
export function purgeEndedTokens(store: TrustStore, now: number, retentionMs: number): void {
  const { state, self } = store;
  const byIssuer = new Map<string, RecordOf<'token'>[]>();
  for (const record of state.all('token')) {
    if (state.wasAdmitted(record.by)) getOrCreate(byIssuer, record.by, () => []).push(record);
  }
  const ownDelayMs = state.all('token').length > EARLY_PURGE_RECORDS ? 0 : retentionMs;
  for (const [issuer, records] of byIssuer) {
    // The other members wait longer, so they act only for an issuer that is gone.
    const delayMs = issuer === self ? ownDelayMs : 2 * retentionMs;
    const purge = buildPurge(state.tokenTable, issuer, records, now - delayMs);
    if (purge) store.declare(purge);
  }
}

/** The purge includes the earlier ones of the same issuer, so that it replaces them. */
function buildPurge(
  table: TokenTable,
  issuer: string,
  records: readonly RecordOf<'token'>[],
  endedBy: number,
): StatementOf<'purge'> | undefined {
  const live = new Set<number>();
  const ended = new Set<number>();
  for (const { statement } of records) {
    const serial = getTokenSerial(statement);
    if (table.isPurged(issuer, serial)) continue;
    if (table.getEndTime(statement) <= endedBy) ended.add(serial);
    else live.add(serial);
  }
  // A restored disk can give two tokens one serial.
  for (const serial of live) ended.delete(serial);
  if (ended.size === 0) return undefined;
  const earlier = table.listPurges(issuer);
  // An earlier purge may have spared a token that has not reached this peer.
  for (const serial of earlier.flatMap(({ except }) => except)) {
    if (!ended.has(serial) && !table.isPurged(issuer, serial)) live.add(serial);
  }
  const bounds = [...ended, ...earlier.map((purge) => purge.upTo)];
  const upTo = bounds.reduce((a, b) => Math.max(a, b));
  return { kind: 'purge', subject: issuer, upTo, except: [...live].filter((serial) => serial <= upTo) };
}

/** Lists the records that have no effect, and that would have none if an old peer sent them again. */
export function listDeadRecords(state: TrustState): SignedRecord[] {
  const { tokenTable } = state;
  const tokens = state
    .all('token')
    .filter(({ by, statement }) => tokenTable.isPurged(by, getTokenSerial(statement)));
  const revocations = state
    .all('revoke')
    .filter(({ statement: { token } }) => token !== undefined && tokenTable.isPurged(token.by, token.serial));
  return [...tokens, ...revocations, ...tokenTable.listRedundantPurges(), ...listOldPeerIds(state)];
}

function listOldPeerIds(state: TrustState): SignedRecord[] {
  const bySigner = new Map<string, RecordOf<'peer'>[]>();
  for (const record of state.all('peer')) getOrCreate(bySigner, record.by, () => []).push(record);
  return [...bySigner.values()].flatMap((records) => records.sort(compareNewestFirst).slice(KEPT_PEER_IDS));
}

/** Sorts the peer ids of one key, the newest first. A restored disk can use a serial twice. */
export function compareNewestFirst(a: RecordOf<'peer'>, b: RecordOf<'peer'>): number {
  const difference = (b.statement.serial ?? 0) - (a.statement.serial ?? 0);
  if (difference !== 0) return difference;
  return a.id < b.id ? -1 : 1;
}
