import { getOrCreate } from '../base/collections.js';
import type { SweepContext } from './retention.js';
import type { RecordOf } from './signed-record.js';
import { getTokenSerial, type TokenTable } from './token-table.js';
import type { StatementOf } from './trust-statement-schemas.js';
import type { TrustStore } from './trust-store.js';

/** A purge ends at least this many tokens. */
const MIN_PURGED_TOKENS = 32;
/** With more token records than this, issuers purge their ended tokens before the retention time is over. */
const EARLY_PURGE_RECORDS = 40_000;

/** Builds a purge for each issuer that has enough tokens which expired or were revoked long ago. */
export function buildPurges(
  { state, self }: TrustStore,
  { now, retentionMs }: SweepContext,
): StatementOf<'purge'>[] {
  const { tokenTable } = state;
  const byIssuer = new Map<string, RecordOf<'token'>[]>();
  for (const record of state.all('token')) {
    if (state.wasSignedByAdmin(record)) getOrCreate(byIssuer, record.by, () => []).push(record);
  }
  const ownDelayMs = state.all('token').length > EARLY_PURGE_RECORDS ? 0 : retentionMs;
  const purges: StatementOf<'purge'>[] = [];
  for (const [issuer, records] of byIssuer) {
    // The other admins wait longer, so they act only for an issuer that is gone.
    const delayMs = issuer === self ? ownDelayMs : 2 * retentionMs;
    const range = findEndedRange(tokenTable, issuer, records, now - delayMs);
    if (range) purges.push({ kind: 'purge', subject: issuer, ...range, at: now });
  }
  return purges;
}

/** The range includes those of the earlier purges, so that it replaces them. */
function findEndedRange(
  table: TokenTable,
  issuer: string,
  records: readonly RecordOf<'token'>[],
  endedBy: number,
): Pick<StatementOf<'purge'>, 'upTo' | 'except' | 'last'> | undefined {
  const live = new Set<number>();
  const ended = new Map<number, string>();
  for (const { statement, json } of records) {
    const serial = getTokenSerial(statement);
    if (table.isPurged(issuer, serial)) continue;
    if (table.getEndTime(statement) <= endedBy) ended.set(serial, json);
    else live.add(serial);
  }
  // A restored disk can give two tokens one serial.
  for (const serial of live) ended.delete(serial);
  if (ended.size < MIN_PURGED_TOKENS) return undefined;
  const earlier = table.listPurges(issuer);
  // An earlier purge may have spared a token that has not reached this peer.
  for (const serial of earlier.flatMap(({ except }) => except)) {
    if (!ended.has(serial) && !table.isPurged(issuer, serial)) live.add(serial);
  }
  const bounds = [...ended].map(([upTo, last]) => ({ upTo, last }));
  const { upTo, last } = [...bounds, ...earlier].reduce((a, b) => (a.upTo >= b.upTo ? a : b));
  return { upTo, last, except: [...live].filter((serial) => serial <= upTo) };
}
