import { getOrCreate } from '../base/collections.js';
import { getClientCutoff } from './admission-paths.js';
import {
  type CheckpointContent,
  type CheckpointStatement,
  computeCheckpointId,
  listSettledAdmins,
  toCheckpointHead,
} from './checkpoint.js';
import type { KeyActivity } from './key-activity.js';
import { computeDigest } from './key-fingerprint.js';
import { findProofRecords } from './proof-records.js';
import { findOldestRoot } from './seniority.js';
import type { RecordOf, SignedRecord } from './signed-record.js';
import { BY_CHECKPOINT, type TrustState } from './trust-state.js';
import type { ClusterRoot, SettledKey } from './trust-statement-schemas.js';

/** How long the eviction of a key without an admission lasts. Such a key belongs to a temporary peer. */
const GUEST_BAN_MS = 365 * 86_400_000;

/**
 * The checkpoint that the local records yield for one cutoff. An admin signs it as a proposal. Every other peer
 * computes its own draft, and compares the proposal with it. A proposal therefore cannot change what is valid.
 */
export class CheckpointDraft {
  readonly forgotten = new Set<string>();
  readonly #state: TrustState;
  readonly #activity: KeyActivity;
  readonly #cutoff: number;

  /** @param spared the keys to retain even if they were not seen after the cutoff */
  constructor(state: TrustState, activity: KeyActivity, cutoff: number, spared: ReadonlySet<string>) {
    this.#state = state;
    this.#activity = activity;
    this.#cutoff = cutoff;
    for (const key of activity.joinedAt.keys()) {
      if (activity.getLastSeen(key) <= cutoff && !spared.has(key)) this.forgotten.add(key);
    }
    // An eviction counts only while its signer is known, so the signer stays as long as the evicted key.
    let sizeBefore;
    do {
      sizeBefore = this.forgotten.size;
      for (const { by, statement } of state.evictionRecords) {
        if (this.#retains(statement.subject)) this.forgotten.delete(by);
      }
    } while (this.forgotten.size < sizeBefore);
  }

  /** Returns `undefined` if no admission names a root. */
  build(): CheckpointStatement | undefined {
    const roots = this.#listRoots();
    const adopted = this.#state.checkpoint?.statement;
    const root = adopted?.root ?? findCommonestRoot(roots);
    if (!root) return undefined;
    const clusters = new Set([...(adopted?.clusters ?? []), ...roots.map(({ key }) => computeDigest(key))]);
    const records = new Set([...this.#listInherited(), ...this.#listConnectingAdmissions()]);
    const content: CheckpointContent = {
      cutoff: this.#cutoff,
      root,
      clusters: [...clusters].sort(),
      keys: this.#listKeys(root),
      records: [...records].map(({ id }) => id).sort(),
      banned: this.#listBanned(),
      previous: this.#listPrevious(),
    };
    return { kind: 'checkpoint', subject: computeCheckpointId(toCheckpointHead(content)), ...content };
  }

  /** Whether a proposal has the same effect as this draft. */
  matches(proposal: CheckpointStatement): boolean {
    const own = this.build();
    if (!own || describeKeys(own) !== describeKeys(proposal)) return false;
    const names = this.#listNames();
    if (!proposal.keys.every(({ subject, name }) => (names.get(subject) ?? [subject]).includes(name))) {
      return false;
    }
    const state = this.#state;
    // The connecting admissions are optional, because they depend on the proposer's last checkpoint.
    const required = this.#listInherited().map(({ id }) => id);
    if (!includesAll(proposal.records, required)) return false;
    // An unknown id could belong to a record that the proposer withholds until after its eviction.
    const inheritable = [...this.#listInheritable(), ...this.#listOldAdmissionsOfRetained()].map(
      ({ id }) => id,
    );
    if (!includesAll([...inheritable, ...(state.checkpoint?.records ?? [])], proposal.records)) return false;
    const bans = new Map(proposal.banned.map(({ key, until }) => [key, until]));
    if (own.banned.some(({ key, until }) => (bans.get(key) ?? -1) < until)) return false;
    // An unknown key could belong to a peer that has joined elsewhere.
    const bannable = [...this.#listBannable()].filter((key) => !this.#retains(key));
    if (!includesAll(bannable, [...bans.keys()])) return false;
    return proposal.previous.every((id) => this.#hasOnlyKnownAdmins(id));
  }

  #retains(key: string): boolean {
    return this.#activity.joinedAt.has(key) && !this.forgotten.has(key);
  }

  /** Lists the names that a checkpoint may give to each key, the latest first. */
  #listNames(): Map<string, string[]> {
    const settled = this.#listSettledAdmissions();
    const named = new Set(settled.map(({ statement }) => statement.subject));
    // A first admin may have its name only from peers with the role `member`.
    const others = this.#state.all('admit').filter(({ statement }) => !named.has(statement.subject));
    const statements = [...settled, ...others].map(({ statement }) => statement);
    statements.sort((a, b) => (b.at ?? 0) - (a.at ?? 0));
    const names = new Map<string, string[]>();
    for (const { subject, name } of statements) getOrCreate(names, subject, () => []).push(name);
    return names;
  }

  /** Whether a checkpoint leads a client to known admins only. */
  #hasOnlyKnownAdmins(id: string): boolean {
    const state = this.#state;
    if (state.checkpoint?.includes(id)) return true;
    const checkpoint = state.checkpoints.get(id);
    if (!checkpoint) return false;
    return listSettledAdmins(checkpoint).every(
      (key) => this.#activity.joinedAt.has(key) && state.wasAdmin(key),
    );
  }

  /** Lists the root of each admin that has joined by the cutoff. */
  #listRoots(): ClusterRoot[] {
    const signers = new Set(this.#listSettledAdmissions().map(({ by }) => by));
    return [...signers].flatMap((key) => {
      const roots = this.#state.listAdmissionsBy(key).map(({ statement }) => statement.root);
      return findOldestRoot(roots) ?? [];
    });
  }

  /** Lists the admissions that the checkpoint replaces. An eviction can still void the later ones. */
  #listSettledAdmissions(): RecordOf<'admit'>[] {
    return this.#activity.admissions.filter(({ by, statement: { at = 0 } }) => {
      return by === BY_CHECKPOINT || at <= this.#cutoff || this.forgotten.has(by);
    });
  }

  #listOldAdmissionsOfRetained(): RecordOf<'admit'>[] {
    // A temporary peer includes its own admissions, because the proposer may have received one.
    const admissions = this.#state.listValidAdmissions();
    return admissions.filter(({ by, statement: { at = 0 } }) => at <= this.#cutoff && this.#retains(by));
  }

  /**
   * Lists the replaced admissions that may connect two retained keys. If a later eviction voided one, it would
   * cut off the peers that lack this checkpoint, and their clients.
   */
  #listConnectingAdmissions(): SignedRecord[] {
    const state = this.#state;
    const connecting = this.#listOldAdmissionsOfRetained().filter(
      ({ by, statement: { subject, at = 0 } }) => {
        if (at <= state.cutoff) return false;
        if (this.#retains(subject)) return true;
        return state.listAdmissionsBy(subject).some(({ statement }) => statement.subject !== by);
      },
    );
    return [...connecting, ...this.#listEarlierConnecting()];
  }

  /** Lists the admissions in the adopted checkpoint that a peer without that checkpoint still needs. */
  #listEarlierConnecting(): SignedRecord[] {
    const state = this.#state;
    // A `member` that never adopts a checkpoint must not keep more than its own chain.
    const admins = [...state.presences.keys()].filter(
      (key) => this.#retains(key) && state.getRole(key) === 'admin',
    );
    const oldestCutoff = Math.min(...admins.map((key) => getClientCutoff(state, key)));
    const inChains = findProofRecords(state);
    return state.all('admit').filter((record) => {
      if (!state.isInherited(record) || !this.#retains(record.by)) return false;
      const { at = 0 } = record.statement;
      return at > oldestCutoff || inChains.has(record);
    });
  }

  #listKeys(root: ClusterRoot): SettledKey[] {
    const state = this.#state;
    const keys = new Map<string, SettledKey>();
    const names = this.#listNames();
    const settle = (subject: string): SettledKey => {
      const name = names.get(subject)?.[0] ?? subject;
      return getOrCreate(keys, subject, (): SettledKey => ({ subject, name, role: 'member' }));
    };
    for (const record of this.#listSettledAdmissions()) {
      const { subject, role, labels, at = 0 } = record.statement;
      // A first admin that has invited only peers with the role `member` has no admission of its own.
      if (this.#retains(record.by)) settle(record.by).role = undefined;
      if (!this.#retains(subject)) continue;
      const key = settle(subject);
      if (role === undefined) key.role = undefined;
      if (labels && state.isValid(record) && at > (key.at ?? -1)) Object.assign(key, { labels, at });
    }
    const ranks = state.computeRanks(root);
    for (const key of keys.values()) {
      if (key.role === undefined) key.rank = ranks.get(key.subject);
    }
    return [...keys.values()].sort((a, b) => (a.subject < b.subject ? -1 : 1));
  }

  /** Lists the records that count now, and whose signers the checkpoint does not retain. */
  #listInheritable(): SignedRecord[] {
    const state = this.#state;
    const tokens = state.all('token').filter((record) => state.isValid(record));
    const endings = [...state.all('revoke'), ...state.all('purge')].filter((record) =>
      state.wasSignedByAdmin(record),
    );
    return [...tokens, ...endings, ...state.catalogRecords].filter(({ by }) => !this.#retains(by));
  }

  /** Lists the inheritable records that are still needed. */
  #listInherited(): SignedRecord[] {
    const state = this.#state;
    const ofRetained = state.all('token').filter(({ by }) => this.#retains(by));
    const retainedTokens = new Set(ofRetained.map(({ statement }) => statement.subject));
    return this.#listInheritable().filter(({ statement }) => {
      if (statement.kind === 'purge') return this.#retains(statement.subject);
      if (statement.kind === 'revoke') return retainedTokens.has(statement.subject);
      if (statement.kind !== 'token') return true;
      return state.tokens.has(statement.subject) && state.tokenTable.getEndTime(statement) > this.#cutoff;
    });
  }

  /** Lists the keys whose departure is old enough to become permanent. */
  #listBannable(): Set<string> {
    const banned = this.#state.checkpoint?.banned ?? [];
    const evicted = this.#listSettledEvictions().map(({ statement }) => statement.subject);
    return new Set([...this.forgotten, ...banned, ...evicted]);
  }

  #listSettledEvictions(): RecordOf<'evict'>[] {
    return this.#state.evictionRecords.filter(({ by, statement: { at = 0 } }) => {
      return at <= this.#cutoff || this.forgotten.has(by);
    });
  }

  #listBanned(): CheckpointContent['banned'] {
    const state = this.#state;
    const bans = new Map<string, number>();
    const ban = (key: string, until: number): void => {
      if (until > (bans.get(key) ?? this.#cutoff)) bans.set(key, until);
    };
    for (const { key, until } of state.checkpoint?.statement.banned ?? []) ban(key, until);
    // An admission from a clock that was far ahead outlasts the cutoff.
    for (const { by, statement } of this.#activity.admissions) {
      if (this.forgotten.has(statement.subject)) ban(statement.subject, statement.at ?? 0);
      // In a handshake, the signer may state this date as the time when it joined.
      if (this.forgotten.has(by)) ban(by, statement.at ?? 0);
    }
    for (const { statement } of this.#listSettledEvictions()) {
      const { subject, at = 0 } = statement;
      if (!state.wasAdmitted(subject)) ban(subject, this.#getGuestBanEnd(at));
    }
    const bannable = this.#listBannable();
    // The config would admit these keys again.
    for (const [signer, { statement }] of state.presences) {
      if (!this.#retains(signer) || state.getRole(signer) !== 'admin') continue;
      const listed = statement.listed?.filter((key) => state.isEvicted(key) && !this.#retains(key)) ?? [];
      for (const key of listed) {
        if (bannable.has(key)) ban(key, this.#cutoff + 1);
      }
    }
    return [...bans].map(([key, until]) => ({ key, until }));
  }

  #getGuestBanEnd(evictedAt: number): number {
    return Math.min(evictedAt, this.#cutoff) + GUEST_BAN_MS;
  }

  #listPrevious(): string[] {
    const { checkpoint, presences, evictions } = this.#state;
    if (!checkpoint) return [];
    const used = new Set(
      evictions.filter(({ subject }) => this.#retains(subject)).flatMap(({ kept }) => kept),
    );
    for (const [key, { statement }] of presences) {
      const isRetainedAdmin = this.#retains(key) && this.#state.wasAdmin(key);
      if (isRetainedAdmin && statement.checkpoint !== undefined) used.add(statement.checkpoint);
    }
    const { subject, previous } = checkpoint.statement;
    return [subject, ...previous.filter((id) => used.has(id))];
  }
}

/** Clusters that have merged keep their own roots until their first checkpoint. */
function findCommonestRoot(roots: readonly ClusterRoot[]): ClusterRoot | undefined {
  const counts = new Map<string, number>();
  for (const { key } of roots) counts.set(key, (counts.get(key) ?? 0) + 1);
  const highest = Math.max(...counts.values());
  return findOldestRoot(roots.filter(({ key }) => counts.get(key) === highest));
}

/** Returns the parts of a checkpoint that decide the membership, the access and the seniority. */
function describeKeys({ root, clusters, keys }: CheckpointContent): string {
  const rows = keys.map(({ subject, role, labels, at, rank }) => [subject, role, labels, at, rank]);
  return JSON.stringify([root.key, clusters, rows]);
}

function includesAll(all: readonly string[], some: readonly string[]): boolean {
  const known = new Set(all);
  return some.every((item) => known.has(item));
}
