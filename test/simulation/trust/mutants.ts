import type { SourcePatch } from '../source-patches.js';

interface TrustMutant {
  readonly name: string;
  /** A part of the name of the scenario that must fail. */
  readonly scenario: string;
  readonly patch: SourcePatch;
}

export const MUTANTS: readonly TrustMutant[] = [
  {
    name: 'exchange: a new peer has only the bucket',
    scenario: 'from an inviter',
    patch: ['replica/trust/trust-exchange', 'this.#needsOldRecords(identity.key)', 'false'],
  },
  {
    name: 'purge: ends live tokens',
    scenario: 'purged token',
    patch: ['model/security/token-table', ' && !except.has(serial)', ''],
  },
  {
    name: 'purge: an eviction voids it',
    scenario: 'purged token',
    patch: [
      'model/security/trust-state',
      "this.all('purge').filter((record) => this.wasSignedByAdmin(record))",
      "this.#listValid('purge')",
    ],
  },
  {
    name: 'purge: a member replays its tokens',
    scenario: 'purged token',
    patch: ['model/security/record-intake', 'isReplaced(state, { id, by, statement, json })', 'false'],
  },
  {
    name: 'purge: needs no proof',
    scenario: 'future tokens',
    patch: ['model/security/trust-store', "statement.kind !== 'purge'", 'true'],
  },
  {
    name: 'clock: needs no confirmation',
    scenario: 'clock that is ahead',
    patch: ['replica/trust/trust-sweeper', 'Math.min(0, Math.max(...offsets))', '0'],
  },
  {
    name: 'clock: an isolated peer sweeps',
    scenario: 'clock that is ahead',
    patch: ['replica/trust/trust-sweeper', 'if (hasOtherAdmins)', 'if (false)'],
  },
  {
    name: 'bucket: a deleted record stays deleted',
    scenario: 'trust bucket',
    patch: ['replica/trust/trust-replication', 'this.#changed.clear();', ''],
  },
  {
    name: 'cutoff: needs few joins',
    scenario: 'small cluster',
    patch: ['model/security/key-activity', 'MIN_LATER_JOINS = 64', 'MIN_LATER_JOINS = 1'],
  },
  {
    name: 'cutoff: recent joins count',
    scenario: 'stolen key',
    patch: ['model/security/key-activity', 'at <= this.establishedBy', 'true'],
  },
  {
    name: 'cutoff: is not checked',
    scenario: 'stolen key',
    patch: ['model/security/sweep-trust-store', 'proposal.cutoff > activity.maxCutoff', 'false'],
  },
  {
    name: 'probation: is skipped',
    scenario: 'stolen key',
    patch: ['model/security/sweep-trust-store', 'isOnProbation(store.state, store.self, context)', 'false'],
  },
  {
    name: 'deferral: is skipped',
    scenario: 'visitor follows',
    patch: ['model/security/sweep-trust-store', 'mustWait ? newest : undefined', 'undefined'],
  },
  {
    name: 'deferral: ignores evictions',
    scenario: 'voters are evicted',
    patch: ['model/security/sweep-trust-store', '!isConfirmedByAdmin(state, checkpoint)', 'false'],
  },
  {
    name: 'deferral: ignores void admissions',
    scenario: 'voters are void',
    patch: ['model/security/sweep-trust-store', 'if (mayHaveBeenDeceived)', 'if (false)'],
  },
  {
    name: 'deferral: any void admission cancels it',
    scenario: 'old admins are evicted',
    patch: ['model/security/sweep-trust-store', ' && hasVoidAdopter(state, checkpoint)', ''],
  },
  {
    name: 'deferral: ends before the probation',
    scenario: 'probation early',
    patch: ['model/security/sweep-trust-store', ' || isOnProbation(state, self, context)', ''],
  },
  {
    name: 'origin: the handshake ignores it',
    scenario: 'forgotten key and',
    patch: ['model/security/trust-history', 'state.checkpoint?.hasForgotten(key, theirs.origin)', 'false'],
  },
  {
    name: 'origin: a peer that is behind joins',
    scenario: 'forgotten key and',
    patch: ['model/security/trust-history', 'isBehind(store, theirs)', 'false'],
  },
  {
    name: 'origin: an admission ignores it',
    scenario: 'forgotten key and',
    patch: ['model/security/checkpoint', 'this.hasForgotten(subject, origin)', 'false'],
  },
  {
    name: 'checkpoint: orphans stay',
    scenario: 'forgotten key and',
    patch: ['model/security/dead-records', 'if (!state.wasAdmitted(by)) return true;', ''],
  },
  {
    name: 'checkpoint: loses bucket statements',
    scenario: 'concurrent eviction',
    patch: ['model/security/checkpoint-draft', ', ...state.catalogRecords', ''],
  },
  {
    name: 'checkpoint: loses ranks',
    scenario: 'seniority',
    patch: ['model/security/checkpoint-draft', 'ranks.get(key.subject)', 'undefined'],
  },
  {
    name: 'check: ignores keys',
    scenario: 'differs',
    patch: ['model/security/checkpoint-draft', 'describeKeys(own) !== describeKeys(proposal)', 'false'],
  },
  {
    name: 'check: ignores missing records',
    scenario: 'differs',
    patch: ['model/security/checkpoint-draft', '!includesAll(proposal.records, required)', 'false'],
  },
  {
    name: 'check: ignores unknown records',
    scenario: 'differs',
    patch: ['model/security/checkpoint-draft', '[...inheritable,', '[...proposal.records,'],
  },
  {
    name: 'check: ignores earlier checkpoints',
    scenario: 'differs',
    patch: ['model/security/checkpoint-draft', 'this.#hasOnlyKnownAdmins(id)', 'true'],
  },
  {
    name: 'offer: an established peer accepts it',
    scenario: 'imposes',
    patch: ['protocol/peer-authentication', 'isAdmissible && isForming(trustStore, clock)', 'isAdmissible'],
  },
  {
    name: 'offer: any admin replaces it',
    scenario: 'waits for',
    patch: ['protocol/peer-authentication', 'first?.statement.subject === key', 'true'],
  },
  {
    name: 'offer: an operator cannot force it',
    scenario: 'an operator',
    patch: ['protocol/peer-authentication', 'invited !== undefined || ', ''],
  },
  {
    name: 'offer: only the first link counts',
    scenario: 'each other first',
    patch: ['model/security/trust-history', 'clock - state.root.at < MAX_FORMATION_MS', 'false'],
  },
  {
    name: 'offer: has any cutoff',
    scenario: 'no offer',
    patch: ['model/security/trust-history', 'offer.cutoff > clock', 'false'],
  },
  {
    name: 'offer: misstates its cutoff',
    scenario: 'no offer',
    patch: ['model/security/adopt-checkpoint', 'checkpoint?.cutoff === offer.cutoff', 'checkpoint'],
  },
  {
    name: 'merge: without the checkpoint',
    scenario: 'merges',
    patch: ['model/security/trust-history', 'theirs.checkpoint && !isInviter()', 'false'],
  },
  {
    name: 'majority: has any cutoff',
    scenario: 'no majority sets',
    patch: ['model/security/sweep-trust-store', 'proposal.cutoff > now', 'false'],
  },
  {
    name: 'majority: counts among few keys',
    scenario: 'among few keys',
    patch: ['model/security/sweep-trust-store', 'if (hasFewKeys(state, activity)) return false;', ''],
  },
  {
    name: 'new peer: ignores old admissions',
    scenario: 'notices backdated',
    patch: ['model/security/sweep-trust-store', '...ofKeys, ', ''],
  },
  {
    name: 'new peer: ignores silent keys',
    scenario: 'feigned silence',
    patch: ['model/security/sweep-trust-store', ', ...ofSilentKeys', ''],
  },
  {
    name: 'new peer: ends the probation',
    scenario: 'continues the probation',
    patch: ['model/security/trust-history', ', lateAt: presence.lateAt', ''],
  },
  {
    name: 'new peer: always starts a probation',
    scenario: 'needs no probation',
    patch: ['model/security/trust-history', 'probation && !store.hasSynced', 'false'],
  },
  {
    name: 'check: ignores names',
    scenario: 'rename a key',
    patch: ['model/security/checkpoint-draft', '.includes(name)', ''],
  },
  {
    name: 'ban: none for a wrong clock',
    scenario: 'stays out',
    patch: ['model/security/checkpoint-draft', 'this.forgotten.has(statement.subject)', 'false'],
  },
  {
    name: 'ban: none for a listed key',
    scenario: 'stays out',
    patch: ['model/security/checkpoint-draft', 'of listed)', 'of [])'],
  },
  {
    name: 'ban: none for a guest',
    scenario: 'stays out',
    patch: ['model/security/checkpoint-draft', '!state.wasAdmitted(subject)', 'false'],
  },
  {
    name: 'adoption: ignores the majority',
    scenario: 'returns during',
    patch: ['model/security/sweep-trust-store', 'votes > 1', 'false'],
  },
  {
    name: 'adoption: loses an eviction',
    scenario: 'returns during',
    patch: ['model/security/adopt-checkpoint', 'isUndone && ', 'false && '],
  },
  {
    name: 'adoption: loses a revocation',
    scenario: 'returns during',
    patch: ['model/security/adopt-checkpoint', 'if (isRevived)', 'if (false)'],
  },
  {
    name: 'client: accepts old admissions',
    scenario: 'fingerprint',
    patch: ['protocol/membership-proof', '(statement.at ?? 0) <= cutoff', 'false'],
  },
  {
    name: 'client: excuses any eviction',
    scenario: 'fingerprint',
    patch: ['protocol/membership-proof', 'isPinOfKey(pin, key)', 'false'],
  },
  {
    name: 'merge: of two old clusters',
    scenario: 'forgotten each other',
    patch: ['model/security/trust-history', 'ours.checkpoint && theirs.checkpoint', 'false'],
  },
  {
    name: 'member: old peer ids stay',
    scenario: 'data directories',
    patch: ['model/security/dead-records', '...listOldPeerIds(state),', ''],
  },
  {
    name: 'exchange: own records wait for a writer id',
    scenario: 'waits for a writer id',
    patch: ['replica/trust/trust-exchange', 'this.#sendUnwritten(turn, link);', ''],
  },
  {
    name: 'path: needs the records of the receiver',
    scenario: 'left before',
    patch: ['model/security/admission-paths', '[from], inviters,', '[from],'],
  },
  {
    name: 'client: ignores the mask of a pin',
    scenario: 'keeps no unknown key',
    patch: ['protocol/eviction-pin', '!isMasked(index)', 'true'],
  },
  {
    name: 'proof: keeps unknown keys',
    scenario: 'keeps no unknown key',
    patch: ['protocol/membership-proof', 'known.length < kept.length', 'false'],
  },
  {
    name: 'proof: lacks the signed form of an eviction',
    scenario: 'whose checkpoint is',
    patch: [
      'protocol/membership-proof',
      'evictions.push({ subject, kept });',
      'evictions.push({ subject, kept: state.listKnownKept(signed) });',
    ],
  },
  {
    name: 'proof: lacks the bans of the anchor',
    scenario: 'whose checkpoint is',
    patch: ['protocol/membership-proof', 'of ofAnchor.banned', 'of []'],
  },
  {
    name: 'fingerprint: lists a replayed eviction',
    scenario: 'replayed eviction',
    patch: ['model/security/trust-state', 'at > this.cutoff || this.wasAdmitted(subject)', 'true'],
  },
  {
    name: 'admission: has the date of a slow clock',
    scenario: 'slow clock',
    patch: ['protocol/peer-authentication', 'clock > state.cutoff ? clock : remoteClock', 'clock'],
  },
  {
    name: 'eviction: keeps any id as a checkpoint',
    scenario: 'keeps no second key',
    patch: ['model/security/trust-state', 'isCheckpoint && ', "adopted !== '' && "],
  },
  {
    name: 'eviction: keeps admins as records',
    scenario: 'no withheld token',
    patch: [
      'model/security/trust-state',
      'const ids = records.filter',
      'const ids = [...records, ...kept].filter',
    ],
  },
  {
    name: 'revocation: ends with the record that it names',
    scenario: 'wrong record',
    patch: [
      'model/security/dead-records',
      'if (tokenTable.needsRevocation(statement.subject)) return false;',
      '',
    ],
  },
  {
    name: 'purge: discards an inherited token',
    scenario: 'backdated purge',
    patch: ['model/security/dead-records', 'if (state.isInherited(record)) return false;', ''],
  },
  {
    name: 'purge: ends before an inherited token',
    scenario: 'backdated purge',
    patch: ['model/security/dead-records', '!hasInheritedToken(state, statement.subject)', 'true'],
  },
  {
    name: 'ban: none for a fast signer',
    scenario: 'own clock was fast',
    patch: ['model/security/checkpoint-draft', 'if (this.forgotten.has(by)) ban', 'if (false) ban'],
  },
  {
    name: 'ban: follows a recent eviction',
    scenario: 'recent eviction',
    patch: [
      'model/security/checkpoint-draft',
      'this.#listSettledEvictions().map',
      'this.#state.evictionRecords.map',
    ],
  },
  {
    name: 'check: ignores unknown bans',
    scenario: 'cannot ban',
    patch: ['model/security/checkpoint-draft', '!includesAll(bannable, [...bans.keys()])', 'false'],
  },
  {
    name: 'checkpoint: takes names from a member',
    scenario: 'rename the proposer',
    patch: ['model/security/checkpoint-draft', '!named.has(statement.subject)', 'true'],
  },
  {
    name: 'probation: ignores void admissions',
    scenario: 'voids old admissions',
    patch: ['model/security/sweep-trust-store', 'at < now - retentionMs', 'false'],
  },
  {
    name: 'probation: ignores presence records',
    scenario: 'backdated presence',
    patch: ['model/security/sweep-trust-store', " && statement.kind !== 'presence'", ''],
  },
  {
    name: 'majority: an evicted admin always counts',
    scenario: 'against a majority',
    patch: ['model/security/sweep-trust-store', 'at <= activity.establishedBy', 'false'],
  },
  {
    name: 'majority: an evicted admin never counts',
    scenario: 'against a majority',
    patch: ['model/security/sweep-trust-store', 'at <= activity.establishedBy', 'true'],
  },
  {
    name: 'chain: is discarded',
    scenario: 'through forgotten keys',
    patch: ['model/security/dead-records', '!needed.has(record)', 'true'],
  },
  {
    name: 'chain: stays for forgotten anchors',
    scenario: 'through forgotten keys',
    patch: ['model/security/proof-records', ' && state.wasAdmitted(key)', ''],
  },
  {
    name: 'chain: loses its evictions',
    scenario: 'through forgotten keys',
    patch: ['model/security/proof-records', 'needed.add(eviction)', 'void eviction'],
  },
  {
    name: 'chain: has void admissions',
    scenario: 'avoids void',
    patch: ['model/security/admission-paths', 'statement.kept.includes(record.statement.subject)', 'true'],
  },
  {
    name: 'chain: starts a probation',
    scenario: 'avoids void',
    patch: ['model/security/sweep-trust-store', 'omitProofRecords(state, late)', 'late'],
  },
  {
    name: 'chain: the proof masks its keys',
    scenario: 'admitted a forgotten one',
    patch: ['protocol/membership-proof', 'usable.add(statement.subject)', 'void statement'],
  },
  {
    name: 'eviction: keeps no old admission',
    scenario: 'later eviction',
    patch: ['model/security/trust-state', 'this.isInherited(admission)', 'false'],
  },
  {
    name: 'eviction: keeps each old admission',
    scenario: 'no backdated key',
    patch: ['model/security/trust-state', 'this.isInherited(admission)', 'true'],
  },
  {
    name: 'probation: ignores planted records',
    scenario: 'planted',
    patch: ['model/security/sweep-trust-store', ', ...validated', ''],
  },
  {
    name: 'probation: ends early',
    scenario: 'last moment',
    patch: ['model/security/retention', 'retentionMs / 2', 'retentionMs / 3'],
  },
  {
    name: 'chain: a ban voids it',
    scenario: 'through a banned key',
    patch: ['protocol/membership-proof', 'forgotten.has(subject)', 'false'],
  },
  {
    name: 'chain: a later eviction cuts it',
    scenario: 'later eviction',
    patch: ['model/security/checkpoint-draft', 'statement.subject !== by', 'false'],
  },
  {
    name: 'chain: a second checkpoint omits it',
    scenario: 'later eviction',
    patch: ['model/security/checkpoint-draft', 'at > oldestCutoff', 'false'],
  },
  {
    name: 'checkpoint: its admissions are discarded',
    scenario: 'later eviction',
    patch: ['model/security/dead-records', '!isListed && ', ''],
  },
  {
    name: 'check: lacks a missed checkpoint',
    scenario: 'later eviction',
    patch: ['model/security/dead-records', 'predecessors.has(statement.subject)', 'false'],
  },
];
