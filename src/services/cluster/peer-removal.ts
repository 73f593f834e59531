/**
 * Ends the membership of another peer. `decommission` and `removePeer` with `evict` both identify the peer,
 * take a survey and remove the peer here. `decommission` refuses when something could be lost. An eviction
 * only warns, because a compromised peer must not be able to block it.
 */
import { quote } from '../../plumbing/did-you-mean.ts';
import type { LastCopyWarning } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { PeerInfo } from '../../contract/schemas/status.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { isId, type PeerId } from '../../model/base/ids.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { Admissions } from './admissions.ts';
import { findLastCopies } from './last-copies.ts';
import { checkUnique, getPeerTarget } from './peer-target.ts';
import { formatPeerNames, isVoter, type NamedPeer, type Survey } from './survey.ts';

/** What the peer list, the member table and the trust store together know about one peer. */
export interface RemovalTarget {
  /** Absent for an admitted key whose peer has never announced itself. */
  readonly id: PeerId | undefined;
  readonly name: string;
  /** The fingerprint of the key to evict. Absent if the key is unknown, or must stay valid. */
  readonly key: string | undefined;
  /** Absent if `getPeers` does not list the peer. */
  readonly row: PeerInfo | undefined;
}

/** Replaces an evicted peer as a voter, and returns the buckets in which that has not succeeded. */
export type VoterReplacer = (target: NamedPeer, survey: Survey) => Promise<string[]>;

interface RemovalDependencies {
  readonly engine: Engine;
  /** Absent if security is off. */
  readonly admissions: Admissions | undefined;
  readonly replaceVoter: VoterReplacer;
  getPeers(): PeerInfo[];
  survey(): Promise<Survey>;
}

export class PeerRemoval {
  readonly #engine: Engine;
  readonly #dependencies: RemovalDependencies;

  constructor(dependencies: RemovalDependencies) {
    this.#engine = dependencies.engine;
    this.#dependencies = dependencies;
  }

  /**
   * Finds a peer, and checks that this peer may remove it.
   * @param resolved a result of `resolvePeerTarget`
   * @throws RumeurError `NOT_FOUND`; `INVALID_STATE` at a temporary peer
   */
  identify(resolved: string): RemovalTarget {
    const { inspector } = this.#engine;
    const { admissions } = this.#dependencies;
    admissions?.checkPermanent();
    const row = this.#dependencies.getPeers().find((peer) => getPeerTarget(peer) === resolved);
    const id = isId(resolved) ? (resolved as PeerId) : this.#findMember(resolved);
    let key = row?.fingerprint;
    let name = row?.name;
    if (id !== undefined) {
      key ??= admissions?.findKey(id);
      name ??= inspector.identifyPeer(id).name;
    }
    const hasIdentity = id !== undefined || key !== undefined;
    if (!name || !hasIdentity) {
      throw new RumeurError('NOT_FOUND', `no peer has ever connected as '${resolved}'`, {
        hint: 'getPeers lists the known peers. To forget an address, remove it without evicting',
      });
    }
    if (key === undefined) {
      // The key of a replaced member may have been lost with its disk, before any other peer learned it.
      const { replacedMembers = [] } = inspector.replacedMembers();
      const isReplaced = replacedMembers.some((member) => member.id === id);
      if (!isReplaced) admissions?.checkKeyIsOptional(name);
      return { id, name, key, row };
    }
    // A key that another peer uses must stay valid.
    if (this.isKeyShared(key, id)) return { id, name, key: undefined, row };
    return { id, name, key, row };
  }

  /** The peer list has no id for a member that only dialled in, and is now disconnected. */
  #findMember(keyOrUrl: string): PeerId | undefined {
    const { admissions } = this.#dependencies;
    const records = this.#engine.inspector.listMemberRecords();
    const atUrl = records.filter(({ url, isEvicted }) => url === keyOrUrl && !isEvicted).map(({ id }) => id);
    checkUnique(keyOrUrl, atUrl);
    const record = records.findLast(
      ({ id, url }) => url === keyOrUrl || admissions?.findKey(id) === keyOrUrl,
    );
    return record?.id;
  }

  /** Whether a peer other than `owner` uses a key, as its successor or a copy of its data directory does. */
  isKeyShared(key: string, owner: PeerId | undefined): boolean {
    const { admissions } = this.#dependencies;
    if (key === admissions?.ownKey && owner !== this.#engine.peerId) return true;
    const otherPeers = this.#dependencies.getPeers().filter(({ id }) => id !== null && id !== owner);
    if (otherPeers.some(({ fingerprint }) => fingerprint === key)) return true;
    const otherMembers = this.#engine.inspector.members().filter(({ id }) => id !== owner);
    return otherMembers.some(({ id }) => admissions?.findKey(id) === key);
  }

  /**
   * Lists the members that may have records of the target's key that this peer lacks. An eviction keeps only
   * the records that its signer has.
   */
  listUnsynced({ id, key }: RemovalTarget, { silent, diverging }: Survey): NamedPeer[] {
    if (key === undefined || this.#dependencies.admissions?.isEvicted(key)) return [];
    return [...silent, ...diverging].filter((member) => member.id !== id);
  }

  isRemoved({ id, key }: RemovalTarget): boolean {
    if (key !== undefined) return this.#dependencies.admissions?.isEvicted(key) ?? false;
    return id !== undefined && this.#engine.inspector.isBanned(id);
  }

  /** Evicts the target's key, and bans its id in the whole cluster. It may be repeated. */
  async remove({ id, key }: RemovalTarget): Promise<void> {
    if (key !== undefined) await this.#dependencies.admissions?.evict(key);
    if (id === undefined) return;
    // A peer that never announced itself blocks no tombstone collection, so evicting its key is enough.
    if (key !== undefined && !this.#engine.inspector.hasMemberRecord(id)) return;
    await this.#engine.request({ kind: 'evict', target: id });
  }

  /**
   * Removes a peer even if that loses data, and returns a warning that describes the loss.
   * @param reference the id, name, url or fingerprint that the caller passed
   * @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID`; `INVALID_STATE` for a running voter
   */
  async evict(resolved: string, reference: string): Promise<LastCopyWarning | null> {
    const found = this.identify(resolved);
    // The key of a listed peer may be stolen, so it is evicted even if other peers use it.
    const target = { ...found, key: found.row?.fingerprint ?? found.key };
    if (target.key !== undefined && target.key === this.#dependencies.admissions?.ownKey) {
      throw invalidArgument(
        `${quote(reference)} has the same public key as this peer`,
        'run the eviction on another peer',
      );
    }
    const survey = await this.#dependencies.survey();
    // An eviction by fingerprint skips the check. It cannot select the wrong peer, and a compromised peer must
    // not be able to block it by staying a voter.
    const isByFingerprint = reference === target.key;
    if (!isByFingerprint) checkNoRunningVoter(target, survey);
    const lastCopies = target.id ? findLastCopies(this.#engine.placement, target.id, target.name) : null;
    const warnings = [
      lastCopies?.warning,
      this.#describeVoidRecords(target, survey),
      this.#describeSeniority(target),
    ];
    await this.remove(target);
    warnings.push(await this.#replaceVoter(target, survey));
    const warning = warnings.filter((text) => text !== undefined).join('. Also, ');
    if (warning === '') return null;
    return { buckets: lastCopies?.buckets ?? [], warning };
  }

  #describeVoidRecords(target: RemovalTarget, survey: Survey): string | undefined {
    const unsynced = this.listUnsynced(target, survey);
    if (unsynced.length === 0) return undefined;
    return (
      `this peer is not in sync with ${formatPeerNames(unsynced)}. ` +
      `Any tokens, admissions and evictions by ${target.name} that this peer has not received are now void`
    );
  }

  #describeSeniority({ key, name }: RemovalTarget): string | undefined {
    if (key === undefined || !this.#dependencies.admissions?.isSenior(key)) return undefined;
    return (
      `the key of ${name} can undo this eviction through any member that has not received it, because it joined before this peer. ` +
      'If that key was stolen, rebuild the cluster with new keys (docs/guides/security.md#rebuild-with-new-keys)'
    );
  }

  /** Returns a warning if the target keeps a vote, which then counts as a failed voter. */
  async #replaceVoter({ id, name }: RemovalTarget, survey: Survey): Promise<string | undefined> {
    if (id === undefined) return undefined;
    const buckets = await this.#dependencies.replaceVoter({ id, name }, survey);
    if (buckets.length === 0) return undefined;
    return `${name} may still be a voter of ${buckets.map(quote).join(', ')}. Run \`rumeur <config> decommission -- ${id}\` to replace it`;
  }
}

/**
 * When a voter's disk is wiped, the voter restarts as a new peer with the same name. An eviction by name
 * could then remove the new peer by mistake.
 */
function checkNoRunningVoter({ id, name }: RemovalTarget, survey: Survey): void {
  if (id === undefined || !survey.hasResponded(id)) return;
  for (const [stored, leadership] of survey.listLeaderBuckets()) {
    if (!isVoter(leadership, id)) continue;
    const bucket = toUserName(stored);
    throw new RumeurError(
      'INVALID_STATE',
      `cannot evict ${name}, because it is a voter of '${bucket}' and is still connected`,
      {
        hint:
          `first remove it from the voters with \`rumeur <config> voters ${bucket} <peer>...\`, or pass its fingerprint if its key was stolen. ` +
          'If this voter replaced a peer with the same name, evict the old peer by its id, which `rumeur <config> status` prints',
      },
    );
  }
}
