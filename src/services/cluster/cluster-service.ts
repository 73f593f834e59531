import { MAX_LINK_WAIT_MS } from '../../contract/limits.ts';
import { quote } from '../../plumbing/did-you-mean.ts';
import type { LastCopyWarning } from '../../contract/schemas/lock-and-admin-replies.ts';
import type { BucketComparison, LinkOutcome, PeerInfo, SyncCheck } from '../../contract/schemas/status.ts';
import type { VerifyResult } from '../../replica/core/repair-result.ts';
import { invalidArgument, RumeurError } from '../../model/base/errors.ts';
import { type BucketName, isId, type PeerId } from '../../model/base/ids.ts';
import { isSameAddress } from '../../model/base/address-checks.ts';
import { parseAddedPeer } from '../../config/dns-peers.ts';
import type { AdvertisedAddress } from '../../net/advertised-address.ts';
import type { Engine } from '../../runtime/engine.ts';
import type { JoinResult } from '../../model/security/join-result.ts';
import type { DiagnosticsService } from '../diagnostics/diagnostics-service.ts';
import type { Admissions } from './admissions.ts';
import { PeerRemoval, type VoterReplacer } from './peer-removal.ts';
import { type Survey, takeSurvey } from './survey.ts';
import { resolvePeerTarget } from './peer-target.ts';
import { toBucketComparison } from './bucket-comparison.ts';
import { pollUntil } from '../../plumbing/async/poll-until.ts';
import { checkSync } from './check-sync.ts';
import type { SyncWait } from './sync-wait.ts';

const LINK_CHECK_INTERVAL_MS = 20;
/** A `verify` request without a bucket compares all of them. */
const ALL_BUCKETS = {};

/** The dependencies of `ClusterService`. */
export interface ClusterDependencies {
  readonly engine: Engine;
  /** The name of this peer. */
  readonly name: string;
  readonly address: Pick<AdvertisedAddress, 'url'>;
  readonly replaceVoter: VoterReplacer;
  readonly diagnostics: DiagnosticsService;
  /** Absent if security is off. */
  readonly admissions: Admissions | undefined;
}

/** Adds, lists and removes peers, and compares this peer's data with theirs. */
export class ClusterService {
  readonly removal: PeerRemoval;
  readonly #engine: Engine;
  readonly #dependencies: ClusterDependencies;

  constructor(dependencies: ClusterDependencies) {
    this.#engine = dependencies.engine;
    this.#dependencies = dependencies;
    this.removal = new PeerRemoval({
      ...dependencies,
      getPeers: () => this.getPeers(),
      survey: () => this.survey(),
    });
  }

  /** Asks all peers for their current state. Call it before a destructive change, and in its dry run. */
  async survey(): Promise<Survey> {
    const query = await this.#dependencies.diagnostics.monitor.loadQuery();
    return takeSurvey(this.#engine, () => query.queryPeers());
  }

  get peerId(): PeerId {
    return this.#engine.peerId;
  }

  get name(): string {
    return this.#dependencies.name;
  }

  getPeers(): PeerInfo[] {
    const { inspector } = this.#engine;
    const rows = inspector.peers();
    const { admissions } = this.#dependencies;
    if (!admissions) return rows;
    return admissions.addFingerprints(rows, inspector.linkFingerprints());
  }

  /** @throws `ARGUMENT_INVALID` for an invalid url, or the url of this peer */
  async addPeer(urlOrId: string): Promise<void> {
    const canonical = isId(urlOrId) ? urlOrId : parseAddedPeer(urlOrId);
    const isSelf = !isId(urlOrId) && isSameAddress(canonical, this.#dependencies.address.url);
    if (isSelf) throw createSelfError(urlOrId);
    await this.#engine.request({ kind: 'addPeer', url: canonical });
    // The change must survive a crash right after the reply.
    await this.#engine.whenFlushed();
  }

  /** Waits for the first attempt to link to a peer that `addPeer` has just added. */
  async waitForLink(urlOrId: string): Promise<LinkOutcome> {
    const canonical = isId(urlOrId) ? urlOrId : parseAddedPeer(urlOrId);
    const findOutcome = (): LinkOutcome | undefined => {
      if (this.#engine.closedError) throw this.#engine.closedError;
      return this.#engine.inspector.linkOutcome(canonical);
    };
    const outcome = await pollUntil(findOutcome, {
      intervalMs: LINK_CHECK_INTERVAL_MS,
      timeoutMs: MAX_LINK_WAIT_MS,
    });
    return outcome ?? { connected: false };
  }

  /**
   * Links to a live member outside the partial view. It also resolves if the dial fails.
   * @param target the member's id or url
   */
  async dialOnDemand(target: string): Promise<void> {
    const { inspector } = this.#engine;
    const findRow = (): PeerInfo | undefined =>
      inspector.peers().find(({ id, url }) => id === target || url === target);
    const peer = findRow()?.id;
    if (!peer || !inspector.canDialOnDemand(peer)) return;
    this.#engine.enqueue({ kind: 'reach', peers: [peer] });
    // The first pong shows that the member has accepted the link.
    await pollUntil(() => findRow()?.rttMs !== null, {
      intervalMs: LINK_CHECK_INTERVAL_MS,
      timeoutMs: MAX_LINK_WAIT_MS,
    });
  }

  /** @throws `INVALID_STATE` if security is off */
  requireAdmissions(): Admissions {
    return requireSecurity(this.#dependencies.admissions);
  }

  /**
   * Redeems an invitation, and connects to the inviting peer.
   * @throws `INVALID_STATE`, `ARGUMENT_INVALID`, `PEER_UNREACHABLE`, `PEER_REFUSED`, `CLOCK_DRIFT`,
   *   `CLUSTER_MISMATCH`
   */
  async join(invitation: string, merge: boolean): Promise<JoinResult> {
    await this.#engine.whenApplied();
    const joined = await this.requireAdmissions().join(invitation, merge);
    await this.#engine.request({ kind: 'addPeer', url: joined.url });
    await this.#engine.whenFlushed();
    return joined;
  }

  /**
   * Disconnects a remote peer and rejects its future connections. With `evict`, every peer in the cluster
   * rejects the removed peer.
   * @param peer the id, name, url or fingerprint of the peer to remove
   * @returns a warning about what the eviction has lost
   * @throws `NOT_FOUND` for an unknown peer, `ARGUMENT_INVALID` for an ambiguous name, `INVALID_STATE`
   */
  async removePeer(peer: string, evict: boolean): Promise<LastCopyWarning | null> {
    const target = this.#resolveOther(peer);
    if (evict) return this.removal.evict(target, peer);
    await this.#engine.request({ kind: 'removePeer', target });
    await this.#engine.whenFlushed();
    return null;
  }

  /** Compares version vectors with every live peer. With `wait`, it compares until all are in sync. */
  checkSync(wait?: SyncWait): Promise<SyncCheck> {
    const scope = this.#engine.inspector.isPartialView ? 'cluster' : 'neighbours';
    return checkSync(this.#engine, { direction: 'both', scope }, wait);
  }

  /**
   * Compares the local data with that of the connected peers, entry by entry and one bucket at a time. No
   * data is changed.
   * @param storedNames the stored names of one bucket. Default: all buckets. Only the local copies are compared.
   * @throws `NOT_FOUND` for an unknown peer, `PEER_UNREACHABLE` for a peer that is not connected,
   *   `OVERLOADED`
   */
  async verify(peer: string | undefined, storedNames?: readonly BucketName[]): Promise<BucketComparison[]> {
    const engine = this.#engine;
    const named = peer === undefined ? {} : { target: this.#resolveOther(peer) };
    if (named.target !== undefined) await this.dialOnDemand(named.target);
    const selectors = storedNames ? this.#selectCopies(storedNames) : [ALL_BUCKETS];
    const comparisons: VerifyResult[] = [];
    for (const selector of selectors) {
      const reply = await engine.request({ kind: 'verify', ...named, ...selector });
      comparisons.push(...reply.comparisons);
    }
    const peers = this.getPeers();
    return comparisons.map((comparison) => {
      const bucket = engine.buckets().find(({ name }) => name === comparison.bucket);
      const remote = engine.inspector.identifyPeer(comparison.peer);
      return toBucketComparison(comparison, bucket?.policy, remote, peers);
    });
  }

  #selectCopies(storedNames: readonly BucketName[]): { bucket: BucketName }[] {
    const engine = this.#engine;
    const held = storedNames.filter((name) => engine.placement.getCopyState(name));
    // Without any local copy, `engine.bucket` throws an error that names the bucket.
    const names = held.length > 0 ? held : storedNames;
    return names.map((name) => ({ bucket: engine.bucket(name).name }));
  }

  /**
   * Resolves the id, name, url or fingerprint of any peer, including this peer. See `resolvePeerTarget` for
   * the result.
   * @throws `NOT_FOUND`, `ARGUMENT_INVALID`
   */
  resolvePeer(peer: string): string {
    const rows = this.getPeers();
    const hasIdentifiedRow = rows.some(({ id, name }) => id !== null && name === peer);
    const isNameInUse = hasIdentifiedRow || peer === this.name;
    if (!isNameInUse) return this.#resolveAmong(rows, peer);
    // In a secure cluster, the key of a replaced peer is still listed under the name of its successor.
    const isReplacedKey = ({ id, name }: PeerInfo): boolean => id === null && name === peer;
    const currentRows = rows.filter((row) => !isReplacedKey(row));
    return this.#resolveAmong(currentRows, peer);
  }

  #resolveAmong(rows: readonly PeerInfo[], peer: string): string {
    const { name, address } = this.#dependencies;
    const self = { id: this.peerId, name, url: address.url };
    return resolvePeerTarget(peer, self, rows, this.#engine.inspector.listMemberRecords());
  }

  #resolveOther(peer: string): string {
    const target = this.#resolveAmong(this.getPeers(), peer);
    if (target === this.peerId) throw createSelfError(peer);
    return target;
  }
}

const createSelfError = (peer: string): RumeurError =>
  invalidArgument(`${quote(peer)} is this peer itself`, 'specify another peer');

/**
 * Returns `component`, which exists only when security is on.
 * @throws RumeurError `INVALID_STATE`
 */
export function requireSecurity<T>(component: T | undefined): T {
  if (component) return component;
  throw new RumeurError(
    'INVALID_STATE',
    'security is off on this peer, so it has no key pair and uses no invitations or tokens',
    {
      hint: 'set security.mode to "required" in its config, and restart it. For other machines, also set host to "0.0.0.0"',
    },
  );
}
