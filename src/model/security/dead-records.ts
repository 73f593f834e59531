/** Finds the records that have no effect, and that would have none if an old peer sent them again. */
import { getOrCreate } from '../base/collections.js';
import { isNewerCheckpoint } from './checkpoint.js';
import { findProofRecords } from './proof-records.js';
import { compareNewestFirst, hasKind, type RecordOf, type SignedRecord } from './signed-record.js';
import { getTokenSerial } from './token-table.js';
import type { TrustState } from './trust-state.js';
import type { TrustStore } from './trust-store.js';

/** A key gets a new peer id with each data directory. It keeps this many of them. */
const KEPT_PEER_IDS = 16;

/** Call it only while the store is in sync, because the admission of a signer may arrive after its records. */
export function listDeadRecords(store: TrustStore): SignedRecord[] {
  const { state, records } = store;
  const replaced = records.filter((record) => isReplaced(state, record));
  // The checkpoint that is on its way may know more keys.
  const hasAllKeys = state.checkpoint !== undefined && store.offeredCheckpoint === undefined;
  const orphaned = hasAllKeys ? records.filter((record) => isOrphaned(state, record)) : [];
  return [
    ...omitProofRecords(state, [...replaced, ...orphaned]),
    ...state.tokenTable.listRedundantPurges(),
    ...listOldPeerIds(state),
    ...listUnusedCheckpoints(state),
  ];
}

/** Removes the records from a list that are stored only for membership proofs. */
export function omitProofRecords(state: TrustState, records: SignedRecord[]): SignedRecord[] {
  const mayHaveAny = records.some((record) => hasKind(record, 'admit') || hasKind(record, 'evict'));
  if (!mayHaveAny) return records;
  const needed = findProofRecords(state);
  return records.filter((record) => !needed.has(record));
}

export function listOldPeerIds(state: TrustState): SignedRecord[] {
  const bySigner = new Map<string, RecordOf<'peer'>[]>();
  for (const record of state.all('peer')) getOrCreate(bySigner, record.by, () => []).push(record);
  return [...bySigner.values()].flatMap((records) => records.sort(compareNewestFirst).slice(KEPT_PEER_IDS));
}

/** Whether a checkpoint, a purge or a newer presence record stands for this record. */
export function isReplaced(state: TrustState, record: SignedRecord): boolean {
  const { checkpoint, tokenTable, presences } = state;
  if (hasKind(record, 'presence')) return compareNewestFirst(presences.get(record.by) ?? record, record) < 0;
  const { by, statement } = record;
  if (statement.kind === 'admit') {
    // An admission that the checkpoint lists stays stored, so that an eviction of its signer can keep it.
    const isListed = state.isInherited(record);
    return !isListed && (checkpoint?.replaces(by, statement) ?? false);
  }
  if (statement.kind === 'token') {
    // A token that the checkpoint lists stays stored, which shows that its purge is still needed.
    if (state.isInherited(record)) return false;
    return tokenTable.isPurged(by, getTokenSerial(statement));
  }
  if (statement.kind !== 'revoke' || !statement.token) return false;
  // A stolen key could hide a token for a while, with a revocation that names another record.
  if (tokenTable.needsRevocation(statement.subject)) return false;
  return tokenTable.isPurged(statement.token.by, statement.token.serial);
}

/** Whether a record is by or about a forgotten key. */
function isOrphaned(state: TrustState, record: SignedRecord): boolean {
  if (hasKind(record, 'checkpoint') || state.isInherited(record)) return false;
  const { by, statement } = record;
  if (!state.wasAdmitted(by)) return true;
  if (statement.kind !== 'evict' && statement.kind !== 'revoke' && statement.kind !== 'purge') return false;
  // A peer that has not adopted the checkpoint yet may need the record.
  if ((statement.at ?? 0) > state.cutoff) return false;
  if (statement.kind === 'revoke') {
    if (state.tokenTable.needsRevocation(statement.subject)) return false;
    const { token } = statement;
    return token !== undefined && !state.wasAdmitted(token.by) && !state.isInherited(token);
  }
  if (state.wasAdmitted(statement.subject)) return false;
  return statement.kind === 'evict' || !hasInheritedToken(state, statement.subject);
}

const hasInheritedToken = (state: TrustState, issuer: string): boolean =>
  state.all('token').some((token) => token.by === issuer && state.isInherited(token));

function listUnusedCheckpoints(state: TrustState): SignedRecord[] {
  const ofAdmins = [...state.presences.values()].filter(({ by }) => state.getRole(by) === 'admin');
  const adopted = new Set(ofAdmins.map(({ statement }) => statement.checkpoint));
  const predecessors = new Set([...adopted].flatMap((id = '') => state.checkpoints.get(id)?.previous ?? []));
  const all = state.all('checkpoint');
  return all.filter((record) => {
    const { by, statement } = record;
    if (state.checkpoint?.includes(statement.subject) || adopted.has(statement.subject)) return false;
    if (!isNewerCheckpoint(statement, state.checkpoint?.statement) || !state.isValid(record)) return true;
    // A peer that has missed this checkpoint needs it to check the next one.
    if (predecessors.has(statement.subject)) return false;
    // Each admin has at most one open proposal.
    return all.some((other) => other.by === by && isNewerCheckpoint(other.statement, statement));
  });
}
