import type { SourcePatch } from '../source-patches.ts';

/** A source patch that breaks one rule of docs/internals/placement.md. */
export interface PlacementMutant {
  readonly name: string;
  /** The kinds of violation that the patch must cause. */
  readonly expected: RegExp;
  /** A seed that found the mutant. */
  readonly seed: number;
  readonly patches: readonly SourcePatch[];
}

const mutant = (
  name: string,
  expected: RegExp,
  seed: number,
  ...patches: SourcePatch[]
): PlacementMutant => ({
  name,
  expected,
  seed,
  patches,
});

const LIFECYCLE = 'replica/placement/copy-lifecycle';
const QUERIES = 'replica/placement/copy-queries';
const COPIES = 'replica/placement/local-copies';
const HANDOVER = 'replica/placement/handover';
const STATE = 'replica/placement/placement-state';

const ZONES = 'replica/broadcast/zone-routes';
const LAYOUT = 'model/placement/layout';

const NO_FRESH_PURGE: SourcePatch = [
  'replica/anti-entropy/delta-pull',
  'absent.size > 0 && !lastPurge?.permits(link, absent)',
  'false',
];

export const MUTANTS: readonly PlacementMutant[] = [
  mutant('unique ids: two definitions of a name get the same id', /mixed/, 3, [
    'model/placement/bucket-ids',
    'this.#random.integer(0, RADIX - 1)',
    '(0)',
  ]),
  mutant('durable catalog: a change is acknowledged before the flush', /lost|deleted bucket/, 60, [
    'replica/placement/placement',
    'this.#flushing.push({ mark: turn.requestFlush(this.#core), request, definition });',
    "turn.reply(request, { kind: 'bucketChanged', definition });",
  ]),
  mutant('permanent delete: a later definition restores the bucket', /deleted bucket/, 7, [
    'model/placement/catalog',
    'if (this.isDeleted(statement)) return false;',
    'if (this.isDeleted(statement)) this.deleted = new DeletedSerials();',
  ]),
  mutant('wipe: a deleted bucket stays in the store', /not wiped/, 3, [
    COPIES,
    "turn.putCopy({ bucket: name, state: 'deleted' });",
    '',
  ]),
  mutant(
    'one initial holder: every peer starts an empty copy that serves',
    /not found/,
    5,
    [LIFECYCLE, 'definition.initialHolder === self.peer', 'true'],
    [LIFECYCLE, 'isRecovered && !this.#isCompleteAnywhere(name)', 'isRecovered'],
  ),
  mutant('catch-up: a copy serves before it has the reported writes', /not found/, 3, [
    LIFECYCLE,
    '.within(bucket.vector)',
    ' !== undefined',
  ]),
  mutant(
    'complete source: a copy catches up with a joining copy',
    /not found/,
    39,
    [QUERIES, " && remoteState !== 'joining'", ''],
    [QUERIES, "bucket.copy === 'joining' || ", ''],
  ),
  mutant('stored state: a joining copy serves after a restart', /not found/, 41, [
    COPIES,
    "copy.state === 'joining' ? 'joining' : 'serving'",
    "'serving'",
  ]),
  mutant(
    'one start per epoch: the initial holder starts an empty copy again',
    /not found|not converged/,
    37,
    [LIFECYCLE, ' && lastEpoch < definition.epoch', ''],
  ),
  mutant('selectors: every peer opens a copy', /leak/, 2, [LIFECYCLE, 'isFirst || isWanted', 'true']),
  mutant('shared buckets: a write is pushed to every neighbour', /leak/, 2, [
    'replica/broadcast/eager-push',
    'link.closing || !link.shared.has(bucket.name)) continue;',
    'link.closing) continue;',
  ]),
  mutant('last holder: a copy leaves although no peer is assigned', /not converged/, 5, [
    HANDOVER,
    'assigned.length > 0 && ',
    '',
  ]),
  mutant('leaving: a copy that does not serve accepts writes', /admission/, 3, [
    'replica/writes/local-writer',
    "if (bucket?.copy !== 'serving') throw createNotServingError",
    'if (!bucket) throw createNotServingError',
  ]),
  mutant('all holders: a copy is dropped when one holder has its writes', /early drop/, 133, [
    HANDOVER,
    '!this.#isAnnounced(bucket.name, dots)',
    'false',
  ]),
  mutant('all writes: a copy is dropped whatever the holders lack', /early drop|lost/, 133, [
    HANDOVER,
    'this.#listWrites(bucket);',
    'bucket.vector.minus(bucket.vector);',
  ]),
  mutant('fresh confirmation: a copy is dropped because of announcements alone', /lost|not converged/, 1, [
    HANDOVER,
    'if (!isConfirmed) return;',
    '',
  ]),
  mutant('serving confirmation: a leaving copy confirms a handover', /lost|not converged/, 25, [
    HANDOVER,
    'latest?.isServing && ',
    'latest && ',
  ]),
  mutant('wipe: a dropped copy stays in the store', /not wiped/, 1, [
    COPIES,
    'this.putMarker(turn, bucket.name, bucket.policy.name, this.getEpoch(bucket.name));',
    '',
  ]),
  mutant('last seq: a peer forgets its last sequence number at a drop', /reused version|lost|logged/, 13, [
    COPIES,
    'this.#core.writerHistory.recordAbsentCopy(bucket.name, bucket.ownSeq);',
    ';',
  ]),
  mutant('voters stay: the copy of a voter starts leaving', /unavailable/, 97, [
    HANDOVER,
    'bucket.isVoter || ',
    '',
  ]),
  mutant('holders only: tombstone collection waits for every member', /not converged/, 6, [
    'replica/membership/member-table',
    'if (!row) continue;',
    'if (!row) { yield [record, record.vectors[0][1].minus(record.vectors[0][1])]; continue; }',
  ]),
  mutant('holders only: a quorum counts every member', /quorum/, 2, [
    'replica/waits/quorum',
    'findQuorumPeers(placement, bucket)',
    'new Set(members.listActive().map(({ peer }) => peer))',
  ]),
  mutant('holder links: the holders in a partial view do not dial each other', /holders not linked/, 49, [
    'replica/overlay/ring-links',
    '[...distinct.values()]',
    '[]',
  ]),
  mutant('signed labels: the labels of the config override them', /leak|not converged/, 11, [
    STATE,
    'state.getLabels(key) };',
    'state.getLabels(key), ...configured };',
  ]),
  mutant('one gateway: a writer pushes to every peer of another zone', /zone copies/, 100, [
    'replica/broadcast/eager-push',
    '!link || isZoneRouted(this.#core, link)',
    '!link',
  ]),
  mutant('gateways: a writer pushes to no other zone', /zone (delay|copies)/, 100, [
    ZONES,
    'return links;',
    'return [];',
  ]),
  mutant('fastest gateway: a slow gateway stays in use', /zone (delay|copies)/, 100, [
    ZONES,
    'Math.max(link.rttMs ?? PENALTY_MS, unansweredMs)',
    '(0)',
  ]),
  mutant('own zone first: a peer catches up from any zone', /zone catch-up/, 100, [
    'replica/anti-entropy/pull-scheduler',
    'CROSS_ZONE_FACTOR = 100',
    'CROSS_ZONE_FACTOR = 1',
  ]),
  mutant('layout: every matching peer holds every shard', /leak|not converged/, 61, [
    STATE,
    'this.listAssigned(stored).includes(self.peer)',
    'true',
  ]),
  mutant('minimal movement: a layout ignores the previous one', /needless move/, 61, [
    LAYOUT,
    'if (ids.includes(holder.peer)) assign(shard, holder);',
    ';',
  ]),
  mutant('balance: a new peer gets no shards', /not converged/, 61, [
    LAYOUT,
    'while (mayImprove) mayImprove = balanceOnce(peers);',
    '',
  ]),
  mutant('distinct zones: a layout ignores the zones', /not converged/, 121, [
    LAYOUT,
    'if (holder.zone !== undefined)',
    'if (false)',
  ]),
  mutant('positive knowledge: shards leave a peer that is down', /needless move/, 61, [
    STATE,
    'members.get(peer)?.isVacating',
    'members.get(peer)?.isVacating || members.isDown(peer)',
  ]),
  mutant('throttle: all shards join at once', /throttle/, 61, [
    LIFECYCLE,
    'MAX_JOINING_SHARDS = 4',
    'MAX_JOINING_SHARDS = 400',
  ]),
  mutant('vacate: a peer that is being decommissioned keeps its shards', /not converged/, 61, [
    'replica/placement/placement',
    'core.isVacating = true;',
    '',
  ]),
  mutant(
    'outdated neighbour: a copy that has adopted a watermark pulls from any holder',
    /resurrected/,
    145,
    ['replica/sync/outdated-neighbours', 'if (!bucket.syncTarget)', 'if (true)'],
  ),
  mutant(
    'fresh purge: an adopted watermark permits claims after any write',
    /resurrected/,
    157,
    NO_FRESH_PURGE,
  ),
  mutant(
    'next voters: any holder confirms the handover of a leader bucket',
    /unavailable|not converged/,
    97,
    [QUERIES, 'bucket.mayRelease(link.hello.peer)', 'true'],
  ),
  mutant('next voters: a copy serves before its voter id is on disk', /unavailable|not converged/, 109, [
    LIFECYCLE,
    'if (bucket.hasUnflushedVoterId) return false;',
    '',
  ]),
  mutant(
    'next voters: an empty joining copy of a leader bucket is dropped',
    /unavailable|not converged/,
    109,
    [LIFECYCLE, ' && !bucket.policy.usesConsensus', ' && !bucket.isVoter'],
  ),
];
