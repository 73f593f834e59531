import type { SourcePatch } from '../source-patches.ts';
import type { SCENARIOS } from './scenarios.ts';

interface DepartedMutant {
  readonly name: string;
  readonly foundBy: keyof typeof SCENARIOS;
  readonly patch: SourcePatch;
}

const DEPARTED = 'replica/membership/departed-members';

export const MUTANTS: readonly DepartedMutant[] = [
  {
    name: 'keeps every record',
    foundBy: 'oldPeerReturns',
    patch: [DEPARTED, 'this.#members.forget(turn, record)', 'continue'],
  },
  {
    name: 'keeps the address of a forgotten member',
    foundBy: 'oldPeerReturns',
    patch: ['replica/overlay/overlay', '=> this.#forgetPeer(peer)', '=> undefined'],
  },
  {
    name: 'keeps the records that its neighbour has forgotten',
    foundBy: 'oldPeerReturns',
    patch: [DEPARTED, 'this.#reclaim(turn, expired);', ''],
  },
  {
    name: 'accepts expired records',
    foundBy: 'oldPeerHasSlowClock',
    patch: [DEPARTED, '!isBanned(record) || !this.#hasRoomForBan(record)', 'false'],
  },
  {
    name: 'trusts its own clock',
    foundBy: 'isolatedPeerHasFastClock',
    patch: [DEPARTED, 'if (!this.#isClockConfirmed(turn)) return;', ''],
  },
  {
    name: 'lets every ban expire',
    foundBy: 'bannedPeerReturns',
    patch: [DEPARTED, ' && !lastingBans.has(record)', ''],
  },
  {
    name: 'ignores old bans',
    foundBy: 'bannedPeerReturns',
    patch: [DEPARTED, '!this.#hasRoomForBan(record)', 'true'],
  },
  {
    name: 'keeps the vectors of a ban',
    foundBy: 'bannedPeerReturns',
    patch: [DEPARTED, 'else this.#dropUnusedVectors(turn, record);', ''],
  },
  {
    name: 'keeps every ban',
    foundBy: 'bannedPeerKeepsDialling',
    patch: [DEPARTED, '.slice(0, MAX_LASTING_BANS)', ''],
  },
  {
    name: 'lets an enforced ban expire',
    foundBy: 'bannedPeerKeepsDialling',
    patch: [DEPARTED, 'record && this.#isClockConfirmed(turn)', 'false'],
  },
  {
    name: 'forgets a seed',
    foundBy: 'seedDeparts',
    patch: [DEPARTED, "record.source !== 'gossip'", 'false'],
  },
  {
    name: 'forgets a holder of shards',
    foundBy: 'lastHolderDeparts',
    patch: [DEPARTED, 'peers.add(holder)', 'continue'],
  },
  { name: 'forgets a voter', foundBy: 'voterDeparts', patch: [DEPARTED, 'this.#listVoters()', '[]'] },
  {
    name: 'forgets the source of an interrupted sync',
    foundBy: 'syncSourceDeparts',
    patch: [DEPARTED, ' || this.#hasAwaitedWrites(record)', ''],
  },
  {
    name: 'dials an abandoned address forever',
    foundBy: 'inMemoryPeerDeparts',
    patch: ['replica/overlay/dialer', 'this.#isAbandoned(address, now)', 'false'],
  },
  {
    name: 'shares a dead address',
    foundBy: 'inMemoryPeerDeparts',
    patch: ['replica/overlay/discovery', 'this.#isShareable(address)', 'true'],
  },
  {
    name: 'evicts only after a long uptime',
    foundBy: 'peerRestartsOften',
    patch: ['replica/membership/membership', 'Math.min(FIRST_CHECK_MS, intervalMs)', 'intervalMs'],
  },
  {
    name: 'keeps idle senders',
    foundBy: 'senderReturns',
    patch: ['replica/sync/flood', 'options.evictAfterMs', 'Infinity'],
  },
  {
    name: 'shares the address of an evicted member',
    foundBy: 'deploysOverlap',
    patch: ['replica/overlay/discovery', '!isEvicted(member)', 'true'],
  },
];
