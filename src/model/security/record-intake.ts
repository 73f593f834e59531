/** Decides which records a peer accepts from a source that it does not trust fully. */
import { isReplaced } from './dead-records.js';
import type { TrustState } from './trust-state.js';
import type { TrustStatement } from './trust-statement-schemas.js';
import { TrustStore } from './trust-store.js';

/** A peer with the role `member` accepts relayed records of evicted admins until its store has this size. */
const MAX_RECORDS_WITH_EVICTED = 100_000;
/**
 * How many records of each kind a peer holds for one key with the role `member`, and the length of each. Each
 * sweep discards the superseded ones, which makes room again.
 */
export const MAX_MEMBER_RECORDS = 32;
const MAX_MEMBER_RECORD_LENGTH = 2048;
/** How many evictions a handshake carries, and their total length. */
export const MAX_APPEAL_RECORDS = 8;
const MAX_APPEAL_LENGTH = 2 ** 16;

/**
 * Adds the records that a peer with the role `member` has sent, and skips those that it may not send.
 * @returns false if a record has an invalid signature
 */
export function addRecordsFromMember(store: TrustStore, records: readonly string[]): boolean {
  let { state } = store;
  const isAllowed = (json: string, by: string, statement: TrustStatement, id: string): boolean => {
    // A `member` could collect the reclaimed records, and send them again after each sweep.
    if (isReplaced(state, { id, by, statement, json })) return false;
    if (state.isInherited({ id })) return true;
    if (isSignedByAdmin(store, state, by)) return true;
    return json.length <= MAX_MEMBER_RECORD_LENGTH && isOwnStatement(store, state, by, statement);
  };
  for (const json of records) {
    // `add` returns false both for a skipped record and for a bad signature. The verdict distinguishes them.
    const verdict = { isAllowed: false };
    const isStored = store.add(json, (by, statement, id) => {
      // An earlier record may have admitted the signer, so refresh `state` before a rejection. Refreshing it
      // after each record would take quadratic time.
      if (!isAllowed(json, by, statement, id)) state = store.state;
      verdict.isAllowed = isAllowed(json, by, statement, id);
      return verdict.isAllowed;
    });
    // The store refuses an allowed record only because of its signature.
    if (verdict.isAllowed && !isStored) return false;
  }
  return true;
}

function isSignedByAdmin({ size }: TrustStore, state: TrustState, by: string): boolean {
  if (state.getRole(by) === 'admin') return true;
  // A peer with the role `member` also needs the records of evicted admins, and may reach no admin.
  if (!state.isRestricted || !state.wasAdmin(by)) return false;
  // An evicted key may be stolen, and must not grow the store without a limit.
  return size < MAX_RECORDS_WITH_EVICTED;
}

function isOwnStatement(
  store: TrustStore,
  state: TrustState,
  by: string,
  { kind, subject }: TrustStatement,
): boolean {
  if (state.getRole(by) !== 'member') return false;
  if (store.countSignedBy(by, kind) >= MAX_MEMBER_RECORDS) return false;
  if (kind === 'evict' || kind === 'presence') return subject === by;
  if (kind === 'admit') return state.wasAdmin(subject);
  if (kind !== 'peer') return false;
  // A key may not claim the peer id of a current member.
  const owner = state.findKey(subject);
  return owner === undefined || owner === by || !state.isMember(owner);
}

/** Lists the latest evictions of admins that other admins have signed, for `applyAppeal` at another peer. */
export function buildAppeal({ records, state, self }: TrustStore): string[] {
  const evictions = records.filter(({ by, statement }) => {
    if (statement.kind !== 'evict' || !state.wasAdmin(statement.subject)) return false;
    return by !== self && state.getRole(by) === 'admin';
  });
  const newestFirst = evictions.slice(-MAX_APPEAL_RECORDS).reverse();
  const appeal: string[] = [];
  let length = 0;
  for (const { json } of newestFirst) {
    length += json.length;
    if (length > MAX_APPEAL_LENGTH) break;
    appeal.push(json);
  }
  return appeal;
}

/**
 * Handles the appeal of an admin that this peer considers evicted. The admin offers other evictions, for example
 * one of the admin that evicted it. They are stored only if they make its own eviction invalid.
 *
 * Another admin must have signed them. A stolen key therefore cannot undo its eviction, however senior it is.
 */
export function applyAppeal(store: TrustStore, key: string, evictions: readonly string[]): void {
  const { state } = store;
  if (state.isMember(key) || !state.wasAdmin(key)) return;
  const offered = new TrustStore(store.signer);
  for (const json of evictions) {
    offered.add(json, (by, { kind }) => kind === 'evict' && by !== key && state.wasAdmin(by));
  }
  if (offered.records.length === 0) return;
  const result = store.evaluateWith(offered.records);
  if (result.isMember(key)) {
    for (const record of offered.records) store.addVerified(record);
  }
}
