/**
 * Reclaims the records of ended tokens and departed keys. "Security records" in docs/internals/ageing.md
 * explains why the rules are safe. The caller must be in sync with its neighbours.
 */
import { adoptCheckpoint } from './adopt-checkpoint.js';
import { buildPurges } from './build-purges.js';
import { type CheckpointStatement, findNewestCheckpoint, isNewerCheckpoint } from './checkpoint.js';
import { CheckpointDraft } from './checkpoint-draft.js';
import { listDeadRecords, omitProofRecords } from './dead-records.js';
import { KeyActivity } from './key-activity.js';
import { computeDigest } from './key-fingerprint.js';
import { getProbationMs, getRenewalIntervalMs, type SweepContext } from './retention.js';
import { hasKind, type SignedRecord } from './signed-record.js';
import { TrustState } from './trust-state.js';
import type { OldRecords } from './trust-statement-schemas.js';
import type { TrustStore } from './trust-store.js';

/** A checkpoint forgets at least this many keys. */
const MIN_FORGOTTEN_KEYS = 32;

export function sweepTrustStore(store: TrustStore, context: SweepContext): void {
  if (store.state.isEvicted(store.self)) return;
  adoptDeferredCheckpoint(store, context);
  store.discard(listDeadRecords(store));
  const { version } = store;
  const mayPropose = !context.isTemporary && !store.state.isRestricted;
  const activity = new KeyActivity(store, context);
  if (store.state.isAdmitted || store.state.members.size > 0) renewPresence(store, activity, context);
  const acceptable = listProposals(store.state).filter((proposal) =>
    mayAdopt(store, activity, proposal, context),
  );
  const newest = findNewestCheckpoint(acceptable);
  const mustWait = isOnProbation(store.state, store.self, context);
  setDeferredCheckpoint(store, mustWait ? newest : undefined);
  if (!mustWait) {
    if (newest) adoptCheckpoint(store, newest, context.now);
    else if (mayPropose) propose(store, activity, context);
  }
  if (mayPropose) {
    for (const purge of buildPurges(store, context)) store.declare(purge);
  }
  if (store.version !== version) store.discard(listDeadRecords(store));
  updateOldRecords(store, activity, context);
}

/** A cluster with few keys forgets none, so it needs no signs of life and no probation. */
const hasFewKeys = (state: TrustState, activity: KeyActivity): boolean =>
  !state.checkpoint && activity.joinedAt.size < MIN_FORGOTTEN_KEYS;

/** A cheap estimate of whether the cluster is past `hasFewKeys`. It may be true too early, but not too late. */
export const mayForgetKeys = (state: TrustState): boolean =>
  state.checkpoint !== undefined || state.all('admit').length + 1 >= MIN_FORGOTTEN_KEYS;

/** Lists the admins that have adopted a newer checkpoint than this peer. */
export function listAdminsAhead(state: TrustState): string[] {
  return listProposals(state).flatMap((proposal) => listAdopters(state, proposal));
}

function renewPresence(store: TrustStore, activity: KeyActivity, context: SweepContext): void {
  const { now, retentionMs } = context;
  const presence = store.state.presences.get(store.self);
  if (presence?.statement.at === undefined) {
    const lateAt = hasRecordsOfInviter(store, activity, context) ? presence?.statement.lateAt : now;
    store.renewPresence({ at: now, lateAt });
    return;
  }
  if (hasFewKeys(store.state, activity)) return;
  const isDue = Math.abs(now - presence.statement.at) >= getRenewalIntervalMs(retentionMs);
  const hasLateRecord = listLateRecords(store, activity, context).length > 0;
  if (hasLateRecord) store.renewPresence({ at: now, lateAt: now });
  else if (isDue) store.renewPresence({ at: now });
}

/**
 * Lists the late records that arrived, or became valid, after the local presence record. The order of arrival
 * survives a restart.
 */
function listLateRecords(
  { records, state, self }: TrustStore,
  activity: KeyActivity,
  context: SweepContext,
): SignedRecord[] {
  const presence = state.presences.get(self);
  const firstNew = presence ? records.indexOf(presence) + 1 : 0;
  const arrived = records.slice(firstNew);
  const mayChangeAdmins = arrived.some((record) => hasKind(record, 'admit') || hasKind(record, 'evict'));
  const validated = mayChangeAdmins ? listNewlyValid(state, self, records.slice(0, firstNew)) : [];
  const late = [...arrived, ...validated].filter((record) => isLate(state, activity, record, context));
  return omitProofRecords(state, late);
}

/**
 * Lists the admissions and evictions among `earlier` that only later records have made valid. A stolen key could
 * plant backdated records of a second key, and make that key an admin once their probation has ended.
 */
function listNewlyValid(state: TrustState, self: string, earlier: readonly SignedRecord[]): SignedRecord[] {
  const validBefore = new Set(listValidKeyRecords(new TrustState(self, earlier)));
  const validNow = new Set(listValidKeyRecords(state));
  return earlier.filter((record) => validNow.has(record) && !validBefore.has(record));
}

function listValidKeyRecords(state: TrustState): SignedRecord[] {
  return [...state.listValidAdmissions(), ...state.evictionRecords];
}

/**
 * Whether a checkpoint could make a new record permanent at once. A stolen key could backdate such a record, so
 * the eviction of that key must have the time to arrive.
 */
function isLate(
  state: TrustState,
  activity: KeyActivity,
  { by, statement }: SignedRecord,
  context: SweepContext,
): boolean {
  const { now, retentionMs } = context;
  // A `member` must not be able to delay the checkpoints.
  if (state.wasAdmitted(by) && !state.wasAdmin(by)) return false;
  if (statement.kind === 'evict' && hasVoidAdmission(state, statement.subject, context)) return true;
  if (statement.kind === 'admit' || statement.kind === 'evict') {
    return Math.abs(now - (statement.at ?? 0)) > retentionMs;
  }
  // A checkpoint keeps the tokens and buckets of a silent key. A backdated presence record feigns that silence.
  if (statement.kind !== 'token' && statement.kind !== 'catalog' && statement.kind !== 'presence') {
    return false;
  }
  return state.isMember(by) && now - activity.getLastSeen(by) > retentionMs;
}

/** Whether an eviction has voided an old admission by `signer`. A checkpoint would drop the admitted key. */
function hasVoidAdmission(state: TrustState, signer: string, { now, retentionMs }: SweepContext): boolean {
  if (!state.wasAdmin(signer)) return false;
  const voided = state.listAdmissionsBy(signer).filter((record) => !state.isFollowed(record));
  return voided.some(({ statement: { at = 0 } }) => at < now - retentionMs);
}

/**
 * A new peer receives all records at once, and cannot tell which were late. It therefore compares the old ones
 * with those that its inviter had at its last sweep.
 */
function hasRecordsOfInviter(
  { state, self }: TrustStore,
  activity: KeyActivity,
  context: SweepContext,
): boolean {
  const expected = state.presences.get(self)?.statement.oldRecords;
  if (!expected) return false;
  // An older digest does not cover all records that would be late now.
  if (Math.abs(context.now - expected.at) > getProbationMs(context.retentionMs)) return false;
  return computeOldRecords(state, activity, expected.at, context).digest === expected.digest;
}

/** Stores the digest for the peers that join through this one. */
function updateOldRecords(store: TrustStore, activity: KeyActivity, context: SweepContext): void {
  const { state, self } = store;
  const presence = state.presences.get(self);
  if (presence?.statement.at === undefined) return;
  if (state.isRestricted || hasFewKeys(state, activity)) return;
  const stored = presence.statement.oldRecords;
  const oldRecords = computeOldRecords(state, activity, presence.statement.at, context);
  if (oldRecords.at === stored?.at && oldRecords.digest === stored.digest) return;
  store.renewPresence({ oldRecords });
  store.discard([presence]);
}

/** Digests the records that `isLate` could report, if they arrived within one probation of the time `at`. */
function computeOldRecords(
  state: TrustState,
  activity: KeyActivity,
  at: number,
  { retentionMs }: SweepContext,
): OldRecords {
  const isOld = (date = 0): boolean => Math.abs(at - date) > getProbationMs(retentionMs);
  const ofKeys = [...state.listValidAdmissions(), ...state.evictionRecords].filter(({ statement }) =>
    isOld(statement.at),
  );
  const ofSilentKeys = [...state.all('token'), ...state.catalogRecords].filter(
    ({ by }) => state.getRole(by) === 'admin' && isOld(activity.getLastSeen(by)),
  );
  const ids = [...ofKeys, ...ofSilentKeys].map(({ id }) => id);
  return { at, digest: computeDigest(ids.sort().join()) };
}

function isOnProbation(state: TrustState, key: string, { now, retentionMs }: SweepContext): boolean {
  const lateAt = state.presences.get(key)?.statement.lateAt;
  return lateAt !== undefined && Math.abs(now - lateAt) < getProbationMs(retentionMs);
}

function setDeferredCheckpoint(store: TrustStore, checkpoint: CheckpointStatement | undefined): void {
  const deferred = checkpoint?.subject;
  const presence = store.state.presences.get(store.self);
  if (presence?.statement.deferred !== deferred) store.renewPresence({ deferred });
}

/**
 * Adopts the checkpoint that the last probation delayed, before late records start the next probation. Otherwise
 * a peer that connects only rarely and briefly would never adopt one. The peer checked the checkpoint before
 * these records arrived, so they cannot have influenced the check.
 *
 * Call it before the dead records are discarded, because a newer checkpoint may have replaced this one.
 */
function adoptDeferredCheckpoint(store: TrustStore, context: SweepContext): void {
  const { state, self } = store;
  const deferred = state.presences.get(self)?.statement.deferred;
  const checkpoint = listProposals(state).find(({ subject }) => subject === deferred);
  if (!checkpoint || isOnProbation(state, self, context)) return;
  const lateRecords = listLateRecords(store, new KeyActivity(store, context), context);
  // Without a new probation, this sweep checks all proposals again.
  if (lateRecords.length === 0) return;
  // The check may have counted the votes of backdated keys that an eviction has voided since.
  const hasVoidingEviction = lateRecords.some(
    ({ statement }) => statement.kind === 'evict' && hasVoidAdmission(state, statement.subject, context),
  );
  const mayHaveBeenDeceived = hasVoidingEviction && hasVoidAdopter(state, checkpoint);
  if (mayHaveBeenDeceived) return;
  if (!isConfirmedByAdmin(state, checkpoint)) return;
  store.renewPresence({ at: context.now, lateAt: context.now });
  adoptCheckpoint(store, checkpoint, context.now);
}

/** Whether a former admin that has adopted the checkpoint has lost its admission, without being evicted itself. */
function hasVoidAdopter(state: TrustState, { subject }: CheckpointStatement): boolean {
  const adoptions = state.all('presence').filter(({ statement }) => statement.checkpoint === subject);
  return adoptions.some(({ by }) => state.wasAdmin(by) && !state.isMember(by) && !state.isEvicted(by));
}

/**
 * Whether a current admin has adopted the checkpoint, or a successor of it. Once a stolen key is evicted, neither
 * that key nor its backdated keys can confirm a forged checkpoint.
 */
function isConfirmedByAdmin(state: TrustState, { subject }: CheckpointStatement): boolean {
  const adminPresences = state.all('presence').filter(({ by }) => state.getRole(by) === 'admin');
  const adopted = adminPresences.flatMap(
    ({ statement }) => state.checkpoints.get(statement.checkpoint ?? '') ?? [],
  );
  return adopted.some((other) => other.subject === subject || other.previous.includes(subject));
}

/** Lists the stored checkpoints that are newer than the adopted one. */
export const listProposals = ({ checkpoints, checkpoint }: TrustState): CheckpointStatement[] =>
  [...checkpoints.values()].filter((proposal) => isNewerCheckpoint(proposal, checkpoint?.statement));

function listAdopters(state: TrustState, { subject }: CheckpointStatement): string[] {
  const presences = [...state.presences.values()].filter(({ statement }) => statement.checkpoint === subject);
  return presences.map(({ by }) => by).filter((key) => state.getRole(key) === 'admin');
}

function mayAdopt(
  store: TrustStore,
  activity: KeyActivity,
  proposal: CheckpointStatement,
  { now, linked }: SweepContext,
): boolean {
  const { state, self } = store;
  // Without a probation, backdated keys could form a majority at once.
  if (hasFewKeys(state, activity)) return false;
  // Such a checkpoint would void all admissions until its cutoff.
  if (proposal.cutoff > now) return false;
  const adopters = listAdopters(state, proposal);
  if (isMajority(state, activity, adopters)) return true;
  if (proposal.cutoff > activity.maxCutoff) return false;
  // A second admin checks a proposal first, in case its proposer lacks records.
  const signers = state.all('checkpoint').filter(({ statement }) => statement.subject === proposal.subject);
  const isUnconfirmed = adopters.length === 0 && signers.every(({ by }) => by === self);
  if (isUnconfirmed && [...linked].some((key) => state.getRole(key) === 'admin')) return false;
  const spared = new Set([self, ...linked, ...proposal.keys.map(({ subject }) => subject)]);
  return new CheckpointDraft(state, activity, proposal.cutoff, spared).matches(proposal);
}

/**
 * Whether most of the established admins are among `adopters`. This settles a disagreement, as when a key has
 * returned to some peers while the others forgot it. An admin that another key has evicted counts until
 * that eviction is established too, so that a stolen key cannot evict its way to a majority.
 */
function isMajority(state: TrustState, activity: KeyActivity, adopters: readonly string[]): boolean {
  const departures = state.evictionRecords.filter(({ by, statement: { subject, at = 0 } }) => {
    return by === subject || at <= activity.establishedBy;
  });
  const departed = new Set(departures.map(({ statement }) => statement.subject));
  const voters = [...activity.joinedAt].filter(([key, joinedAt]) => {
    if (!state.wasAdmin(key) || !state.presences.has(key) || departed.has(key)) return false;
    return joinedAt <= activity.establishedBy && activity.getLastSeen(key) > activity.maxCutoff;
  });
  const votes = voters.filter(([key]) => adopters.includes(key)).length;
  return votes > 1 && votes > voters.length / 2;
}

function propose(store: TrustStore, activity: KeyActivity, { now, retentionMs, linked }: SweepContext): void {
  const { state, self } = store;
  const cutoff = activity.maxCutoff;
  if (cutoff <= state.cutoff || store.offeredCheckpoint) return;
  const hasRecent = [...state.checkpoints.values()].some(
    (other) => Math.abs(cutoff - other.cutoff) < getRenewalIntervalMs(retentionMs),
  );
  if (hasRecent) return;
  // A peer that is behind most admins may lack the records that they have already discarded.
  const isRunningAdmin = (key: string): boolean =>
    state.getRole(key) === 'admin' && now - activity.getLastSeen(key) < getProbationMs(retentionMs);
  const running = [...state.presences.keys()].filter(isRunningAdmin);
  if (listAdminsAhead(state).filter(isRunningAdmin).length > running.length / 2) return;
  const draft = new CheckpointDraft(state, activity, cutoff, new Set([self, ...linked]));
  if (draft.forgotten.size < MIN_FORGOTTEN_KEYS) return;
  const proposal = draft.build();
  if (proposal) store.declare(proposal);
}
