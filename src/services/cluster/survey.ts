/**
 * Asks all peers for their current state before a destructive command. The local member records may be
 * outdated, and say nothing about the voters of a bucket that this peer does not hold. A survey is a cluster
 * status query, so it also reaches peers without a link to this one. See "Decommissioning" in
 * docs/internals/membership.md.
 */
import type { BucketName, PeerId } from '../../model/base/ids.ts';
import type { Leadership } from '../../model/consensus/leadership.ts';
import type { CopyState } from '../../model/placement/copy-state.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { QueryResult } from '../diagnostics/cluster-query.ts';
import type { PeerResponse } from '../diagnostics/response-collector.ts';

/** No further query starts after this time, so that a changing cluster cannot delay a command for longer. */
const MAX_REPEAT_MS = 2_000;

export interface NamedPeer {
  readonly id: PeerId;
  readonly name: string;
}

export const formatPeerNames = (peers: readonly NamedPeer[]): string =>
  peers.map(({ name }) => name).join(', ');

/** Queries all peers. Repeats the query while a member seems only slow, or trust records are in transit. */
export async function takeSurvey(engine: Engine, query: () => Promise<QueryResult>): Promise<Survey> {
  const deadline = performance.now() + MAX_REPEAT_MS;
  for (;;) {
    const { responses } = await query();
    const survey = new Survey(engine, responses);
    const hasSlowMember = survey.silent.some(({ id }) => !engine.inspector.isSuspected(id));
    if (!hasSlowMember && survey.diverging.length === 0) return survey;
    if (performance.now() >= deadline) return survey;
  }
}

/** The responses to one query, including that of this peer. */
export class Survey {
  /** All peers that have responded, including temporary and in-memory ones. */
  readonly running: readonly NamedPeer[];
  /** The members that have responded. */
  readonly responsive: readonly NamedPeer[];
  /** The members that have not responded. */
  readonly silent: readonly NamedPeer[];
  /** The responsive members whose trust records differ from the local ones. */
  readonly diverging: readonly NamedPeer[];
  readonly #engine: Engine;
  readonly #responses: ReadonlyMap<string, PeerResponse>;

  constructor(engine: Engine, responses: readonly PeerResponse[]) {
    this.#engine = engine;
    this.#responses = new Map(responses.map((response) => [response.id, response]));
    this.running = responses.map(({ id, name }) => ({ id: id as PeerId, name }));
    const members = engine.inspector.members().map(({ id, name }) => ({ id, name: name ?? id }));
    this.responsive = members.filter(({ id }) => this.hasResponded(id));
    this.silent = members.filter(({ id }) => !this.hasResponded(id));
    this.diverging = this.responsive.filter(({ id }) => this.#hasOtherTrustRecords(id));
  }

  hasResponded(peer: PeerId): boolean {
    return this.#responses.has(peer);
  }

  /** Whether two ids name the same peer, or the first peer reports a working link to the second. */
  isLinked(from: PeerId, to: PeerId): boolean {
    if (from === to) return true;
    const response = this.#responses.get(from);
    if (!response) return false;
    return response.status.links.some(({ peer }) => peer === to);
  }

  /** Returns `undefined` if the peer is silent or has no copy. */
  getCopyState(peer: PeerId, stored: BucketName): CopyState | undefined {
    const response = this.#responses.get(peer);
    if (!response?.vectors.has(stored)) return undefined;
    return response.copies?.[stored] ?? 'serving';
  }

  /** Lists the members that serve a stored bucket. */
  listServing(stored: BucketName): NamedPeer[] {
    return this.responsive.filter(({ id }) => this.getCopyState(id, stored) === 'serving');
  }

  /** Returns what one holder reports about a leader bucket. */
  getLeadership(peer: PeerId, stored: BucketName): Leadership | undefined {
    if (!this.getCopyState(peer, stored)) return undefined;
    const bucket = this.#responses.get(peer)?.status.buckets[stored];
    return bucket?.leadership;
  }

  /** Returns the most recent report about each leader bucket that a responding peer holds, by stored name. */
  listLeaderBuckets(): Map<BucketName, Leadership> {
    const latest = new Map<BucketName, Leadership>();
    for (const { id, status } of this.#responses.values()) {
      for (const stored of Object.keys(status.buckets) as BucketName[]) {
        const leadership = this.getLeadership(id as PeerId, stored);
        if (!leadership) continue;
        const previous = latest.get(stored);
        if (!previous || isMoreRecent(leadership, previous)) latest.set(stored, leadership);
      }
    }
    return latest;
  }

  /** Lists the voters that are silent, or have lost their Raft state. */
  listAbsentVoters(stored: BucketName, { voters }: Leadership): NamedPeer[] {
    return voters.filter(({ id, state }) => state === 'replaced' || !this.getCopyState(id, stored));
  }

  #hasOtherTrustRecords(peer: PeerId): boolean {
    const local = this.#responses.get(this.#engine.peerId)?.trustHash;
    const remote = this.#responses.get(peer)?.trustHash;
    return local !== undefined && remote !== undefined && local !== remote;
  }
}

function isMoreRecent(report: Leadership, previous: Leadership): boolean {
  if (report.commitIndex !== previous.commitIndex) return report.commitIndex > previous.commitIndex;
  return report.role === 'leader';
}

/** Whether a peer is among the current voters, or among those of an uncommitted change. */
export const isVoter = ({ voters, nextVoters = [] }: Leadership, peer: PeerId): boolean =>
  [...voters, ...nextVoters].some(({ id }) => id === peer);

/** Whether more than half of `total` peers remain without the `absent` ones. */
export const leavesMajority = (total: number, absent: number): boolean => total - absent > total / 2;
