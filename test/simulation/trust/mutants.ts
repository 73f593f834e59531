import type { SourcePatch } from '../source-patches.ts';

interface TrustMutant {
  readonly name: string;
  /** A part of the name of the scenario that must fail. */
  readonly scenario: string;
  readonly patch: SourcePatch;
}

export const MUTANTS: readonly TrustMutant[] = [
  {
    name: 'path: is ignored',
    scenario: 'missed some',
    patch: ['protocol/peer-authentication', 'addAdmissionsByMembers(trustStore, path);', ';'],
  },
  {
    name: 'path: needs the records of the receiver',
    scenario: 'left before',
    patch: ['model/security/admission-paths', 'state.listAdmitters(from)', '[]'],
  },
  {
    name: 'path: is sent whole',
    scenario: 'long chain',
    patch: ['protocol/peer-authentication', 'path.slice(-MAX_PATH_ADMISSIONS)', 'path'],
  },
  {
    name: 'path: only its start is sent',
    scenario: 'long chain',
    patch: ['protocol/peer-authentication', 'slice(-MAX_PATH_ADMISSIONS)', 'slice(0, MAX_PATH_ADMISSIONS)'],
  },
  {
    name: 'path: any signer counts',
    scenario: 'stranger leaves',
    patch: ['protocol/peer-authentication', ' && trustStore.state.isTrusted(by)', ''],
  },
  {
    name: 'admission: a stranger evicts',
    scenario: 'records of a stranger',
    patch: ['model/security/trust-state', 'evictions.filter((record) => this.#isValid(record))', 'evictions'],
  },
  {
    name: 'admission: a stranger revokes',
    scenario: 'records of a stranger',
    patch: ['model/security/trust-state', ' && this.wasAdmitted(record.by)', ''],
  },
  {
    name: 'admission: a stranger purges',
    scenario: 'records of a stranger',
    patch: [
      'model/security/trust-state',
      "this.all('purge').filter(({ by }) => this.wasAdmitted(by))",
      "this.all('purge')",
    ],
  },
  {
    name: 'admission: a void key issues tokens',
    scenario: 'years late',
    patch: ['model/security/trust-state', 'if (!this.#admitted.has(by)) return false;', ''],
  },
  {
    name: 'kept: an evicted key admits',
    scenario: 'years late',
    patch: ['model/security/trust-state', 'this.#kept.get(by)?.keys.has(statement.subject) ?? true', 'true'],
  },
  {
    name: 'kept: an evicted key issues tokens',
    scenario: 'years late',
    patch: ['model/security/trust-state', 'this.#kept.get(by)?.records.has(id) ?? true', 'true'],
  },
  {
    name: 'kept: an evicted key changes labels',
    scenario: 'years late',
    patch: ['model/security/trust-state', 'isLatest && this.#isValid(record)', 'isLatest'],
  },
  {
    name: 'kept: a second eviction keeps more keys',
    scenario: 'second eviction',
    patch: ['model/security/trust-state', 'earlier?.keys', 'undefined'],
  },
  {
    name: 'kept: a second eviction keeps more records',
    scenario: 'second eviction',
    patch: ['model/security/trust-state', 'earlier?.records', 'undefined'],
  },
  {
    name: 'kept: lacks the admitters',
    scenario: 'has not arrived',
    patch: ['model/security/trust-state', ', ...this.listAdmitters(subject)', ''],
  },
  {
    name: 'kept: lacks the evictions',
    scenario: 'revives no key',
    patch: [
      'model/security/trust-state',
      "...this.all('token'), ...this.evictionRecords]",
      "...this.all('token')]",
    ],
  },
  {
    name: 'seniority: the junior wins',
    scenario: 'backdated keys',
    patch: ['model/security/seniority', 'rankA - rankB', 'rankB - rankA'],
  },
  {
    name: 'seniority: a backdated key is senior',
    scenario: 'backdated keys',
    patch: ['model/security/seniority', 'Math.max(at, signerRank + 1)', 'at'],
  },
  {
    name: 'seniority: any key chooses the root',
    scenario: 'backdated keys',
    patch: [
      'model/security/trust-state',
      'findOldestRoot(this.listAdmissionsBy(self)',
      "findOldestRoot(this.all('admit')",
    ],
  },
  {
    name: 'seniority: a retired key evicts',
    scenario: 'retired root',
    patch: ['model/security/trust-state', '({ by, statement }) => by === statement.subject', '() => true'],
  },
  {
    name: 'root: never changes',
    scenario: 'agree on a root',
    patch: ['protocol/peer-authentication', 'root?.key !== state.root.key', 'false'],
  },
  {
    name: 'root: always changes',
    scenario: 'agree on a root',
    patch: ['protocol/peer-authentication', 'context.clock - own.at < MAX_FORMATION_MS', 'true'],
  },
  {
    name: 'ended tokens: an eviction voids a revocation',
    scenario: 'revives no key',
    patch: ['model/security/trust-state', 'this.wasAdmitted(record.by)', 'this.#isValid(record)'],
  },
  {
    name: 'ended tokens: an eviction voids a purge',
    scenario: 'purged token',
    patch: [
      'model/security/trust-state',
      "this.all('purge').filter(({ by }) => this.wasAdmitted(by))",
      "this.all('purge').filter((record) => this.#isValid(record))",
    ],
  },
  {
    name: 'labels: follow a slow clock',
    scenario: 'changes the labels',
    patch: ['protocol/peer-authentication', 'context.trustStore.state.getInvitationTime(key) + 1', '0'],
  },
  {
    name: 'capacity: is not checked',
    scenario: 'full cluster',
    patch: ['protocol/peer-authentication', 'state.admittedCount >= MAX_PERMANENT_PEERS', 'false'],
  },
  {
    name: 'capacity: refuses members',
    scenario: 'full cluster',
    patch: ['protocol/peer-authentication', 'if (state.isTrusted(key)) return;', ''],
  },
  {
    name: 'capacity: an eviction makes room',
    scenario: 'full cluster',
    patch: ['model/security/trust-state', 'return this.#admitted.size;', 'return this.trustedKeys.size + 1;'],
  },
  {
    name: 'purge: ends live tokens',
    scenario: 'purged token',
    patch: ['model/security/token-table', ' && !except.has(serial)', ''],
  },
  {
    name: 'purge: only the issuer signs one',
    scenario: 'departed issuer',
    patch: ['model/security/sweep-trust-store', '2 * retentionMs', 'Infinity'],
  },
  {
    name: 'peer ids: old ones stay',
    scenario: 'data directories',
    patch: ['model/security/sweep-trust-store', ', ...listOldPeerIds(state)', ''],
  },
  {
    name: 'clock: needs no confirmation',
    scenario: 'clock that is ahead',
    patch: ['replica/trust/trust-sweeper', 'Math.min(0, Math.max(...offsets))', '0'],
  },
  {
    name: 'clock: an isolated peer purges',
    scenario: 'clock that is ahead',
    patch: ['replica/trust/trust-sweeper', 'this.#store.state.trustedKeys.size > 0', 'false'],
  },
  {
    name: 'bucket: a deleted record stays deleted',
    scenario: 'trust bucket',
    patch: ['replica/trust/trust-replication', 'this.#changed.clear();', ''],
  },
  {
    name: 'bucket: own records wait for a writer id',
    scenario: 'waits for a writer id',
    patch: ['replica/trust/trust-replication', 'awaitsWriterId || hasReleasedWriterId', 'false'],
  },
  {
    name: 'client: ignores the pins',
    scenario: 'a client accepts no',
    patch: ['protocol/membership-proof', '!hidesEviction && ', ''],
  },
  {
    name: 'client: ignores void admissions',
    scenario: 'a client accepts no',
    patch: ['protocol/membership-proof', '!kept.includes(admitted)', "admitted === ''"],
  },
];
