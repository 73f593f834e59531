import { RumeurError } from '../../model/base/errors.ts';
import { createInvalidSessionError, hashText, type Session } from '../../model/base/session-token.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { CatchUpState } from '../status/catch-up-state.ts';

/** How long a view is reused, in milliseconds. Its cost grows with the number of peers. */
const REFRESH_MS = 100;

interface MembershipSnapshot {
  readonly until: number;
  /** The hash of the id of a member, or an empty text if there is not a member. */
  readonly clusterId: string;
  /** The hashed ids of all past and present members. */
  readonly knownIds: ReadonlySet<string>;
  readonly isMember: boolean;
}

/** Decides which tokens this peer may serve at all, given its cluster and its place in that cluster. */
export class TokenScope {
  readonly #engine: Engine;
  readonly #catchUp: CatchUpState;
  readonly #clusterName: string;
  #snapshot: MembershipSnapshot | undefined;

  constructor(engine: Engine, catchUp: CatchUpState, clusterName: string) {
    this.#engine = engine;
    this.#catchUp = catchUp;
    this.#clusterName = clusterName;
  }

  /** The field `cluster` of the tokens that this peer issues. */
  get cluster(): string {
    return `${this.#nameHash}_${this.#view.clusterId}`;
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
    if (this.#engine.inspector.isUnjoined && this.#catchUp.isPending) {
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
    if (!this.#view.isMember || this.#catchUp.isPending) return;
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

  #observe(): MembershipSnapshot {
    const { inspector, peerId } = this.#engine;
    const members = inspector.members().map(({ id }) => id);
    return {
      until: performance.now() + REFRESH_MS,
      clusterId: this.#chooseClusterId(members),
      knownIds: new Set(inspector.listMemberRecords().map(({ id }) => hashText(id))),
      isMember: members.includes(peerId),
    };
  }

  /** Avoids the id of a member that has just joined, because other peers may not have its record yet. */
  #chooseClusterId(members: readonly string[]): string {
    const others = members.filter((id) => id !== this.#engine.peerId);
    const candidates = (others.length > 0 ? others : members).map(hashText);
    const current = this.#snapshot?.clusterId;
    return candidates.find((id) => id === current) ?? candidates[0] ?? '';
  }
}
