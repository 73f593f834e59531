import { RumeurError } from '../../model/base/errors.js';
import { createInvalidSessionError, hashText, type Session } from '../../model/base/session-token.js';
import type { Engine } from '../../runtime/engine.js';
import type { StatusService } from '../status/status-service.js';

/** How long a view is reused, in milliseconds. Its cost grows with the number of peers. */
const REFRESH_MS = 100;

interface MembershipSnapshot {
  readonly until: number;
  /** The hash of the smallest id of a member, or an empty text if there is not a member. */
  readonly clusterId: string;
  /** The hashed ids of all past and present members. */
  readonly knownIds: ReadonlySet<string>;
  readonly isMember: boolean;
  readonly isCaughtUp: boolean;
}

/** Decides which tokens this peer may serve at all, given its cluster and its place in that cluster. */
export class TokenScope {
  readonly #engine: Engine;
  readonly #status: StatusService;
  readonly #clusterName: string;
  #snapshot: MembershipSnapshot | undefined;
  #hasSynced = false;

  constructor(engine: Engine, status: StatusService, clusterName: string) {
    this.#engine = engine;
    this.#status = status;
    this.#clusterName = clusterName;
  }

  /** The field `cluster` of the tokens that this peer issues. */
  get cluster(): string {
    return `${this.#nameHash}_${this.#view.clusterId}`;
  }

  /** Whether this peer has caught up since its start. Until then, it may lack writes that no row names any more. */
  get isCaughtUp(): boolean {
    return this.#hasSynced || this.#view.isCaughtUp;
  }

  /**
   * Whether a token is known to come from this cluster. If not, the record of a new member may be on its way.
   * @throws `SESSION_INVALID` for another name or generation
   */
  recognizes({ cluster }: Session): boolean {
    if (cluster === '') return true;
    const [nameHash, id] = cluster.split('_');
    if (nameHash === this.#nameHash) {
      // A cluster without members has no id.
      if (!id) return true;
      return this.#view.knownIds.has(id);
    }
    if (this.#engine.inspector.isUnjoined && !this.#passesSyncCheck()) {
      throw new RumeurError('SESSION_BEHIND', 'this peer has not joined its cluster yet', {
        hint: 'retry, or use another peer',
      });
    }
    throw createInvalidSessionError('belongs to a cluster with another name, or predates a rebuild');
  }

  /**
   * Call this after a wait for an unrecognized token has failed. A member that reaches all of its
   * peers has every member record by then, so the token is from another cluster.
   * @throws `SESSION_INVALID`
   */
  rejectIfForeign(): void {
    if (!this.#view.isMember) return;
    const { inspector } = this.#engine;
    const reachesAll = inspector.knownPeers().every(({ id, state }) => {
      if (state === 'connected') return true;
      return id !== null && inspector.canDialOnDemand(id);
    });
    if (reachesAll) {
      throw createInvalidSessionError('belongs to another cluster with the same name');
    }
  }

  /** It includes the generation, because a rebuild has lost writes that older tokens name. */
  get #nameHash(): string {
    return hashText(this.#clusterName + (this.#engine.inspector.generation?.id ?? ''));
  }

  get #view(): MembershipSnapshot {
    if (!this.#snapshot || performance.now() >= this.#snapshot.until) this.#snapshot = this.#observe();
    return this.#snapshot;
  }

  #passesSyncCheck(): boolean {
    const syncProblem = this.#status.readiness().sync;
    return syncProblem === undefined;
  }

  #observe(): MembershipSnapshot {
    const { inspector, peerId } = this.#engine;
    const members = inspector.members().map(({ id }) => id);
    const [smallest] = members.sort();
    this.#hasSynced ||= this.#passesSyncCheck();
    return {
      until: performance.now() + REFRESH_MS,
      clusterId: smallest === undefined ? '' : hashText(smallest),
      knownIds: new Set(inspector.listRecordedIds().map(hashText)),
      isMember: members.includes(peerId),
      isCaughtUp: this.#hasSynced || !this.#expectsWrites(),
    };
  }

  /** Readiness also waits for leaders and for unreachable peers, which need not delay a session. */
  #expectsWrites(): boolean {
    const { isWaiting, isIsolated, isEmpty } = this.#engine.inspector.measureCatchUp();
    return isWaiting || (isIsolated && isEmpty);
  }
}
