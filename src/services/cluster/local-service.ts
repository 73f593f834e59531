import { RumeurError } from '../../model/base/errors.js';
import { isId, type PeerId } from '../../model/base/ids.js';
import { isSamePlace, parsePeerUrl } from '../../model/base/url.js';
import { isLive } from '../../model/cell.js';
import { hasValue } from '../../model/ttl.js';
import type { VersionVector } from '../../model/vector/version-vector.js';
import type { Config } from '../../config/config.js';
import type { Place } from '../../net/advertised-address.js';
import { VERSION } from '../../runtime/version.js';
import { activeLinks } from '../../replica/core/core.js';
import type { Change, Delivery, Quorum } from '../../replica/core/step.js';
import type { Link } from '../../protocol/link.js';
import type { BucketComparison, VerifyOptions } from '../../contract/types/comparison.js';
import { diskOf } from '../status/disk-status.js';
import { Doctor } from '../status/health.js';
import { formatWriteError, type Health } from '../../contract/types/health.js';
import { LedData } from '../consensus/led-data.js';
import type { Lives } from '../kv/local-data.js';
import { syncOf } from './peer-sync.js';
import { placeOf, targetOf } from './peer-target.js';
import type { Confirmation, QuorumTarget } from '../kv/writes/quorum.js';
import { collectDots } from '../kv/writes/quorum-dots.js';
import { Readiness } from '../status/readiness.js';
import type { BucketStatus, Held, PeerInfo, PeerService, Status, SyncCheck } from '../service.js';
import type { InvalidateFilter } from '../../contract/pattern.js';
import { Snapshots } from '../kv/snapshots/snapshots.js';
import { Invalidations } from '../kv/tags/invalidations.js';
import type { TopicMessage } from '../../contract/types/events.js';
import { bucketsOf, heldOf, listReplacedMembers, peersOf, surroundingsOf } from '../status/status.js';
import { quote } from '../../contract/suggest.js';
import { Subscribers } from '../pubsub/subscribers.js';
import { comparisonOf } from './verify.js';
import { findWriteError } from '../status/write-health.js';
import { Lookout } from '../diagnostics/cluster-monitor.js';
import { Recorder } from '../diagnostics/metrics-recorder.js';
import type { Present } from '../diagnostics/report.js';
import type { Steward } from '../diagnostics/fault-injector.js';
import { isSystemBucket } from '../../model/system-buckets.js';
import { TRUST_BUCKET } from '../../model/security/names.js';
import type { InviteResult, InviteOptions, JoinResult } from '../../contract/types/admission.js';
import type { Enclosure } from '../../node/security-module.js';
import { isInSync } from './replication-lag.js';
import { refusedOn, shownBuckets } from '../status/user-buckets.js';
import type { TokenService } from '../../contract/types/tokens.js';
import { allowsUnauthenticated } from '../../config/security-mode.js';

/** So long a snapshot waits for buckets with a leader to be whole, milliseconds. */
const SNAPSHOT_WITHIN_MS = 250;
/** Rounds of one `checkSync`. It needs more than one only while writes are in transit. */
const MAX_COMPARE_ROUNDS = 3;

/** The service of the peer in this process: its data, and what it knows of the others. */
export class LocalService extends LedData implements PeerService {
  readonly overview: Lookout;
  readonly #recorder = new Recorder(performance.now());
  readonly #place: Place;
  readonly #enclosure: Enclosure | undefined;
  readonly #startedAt = performance.now();
  readonly #doctor: Doctor;
  readonly #subscribers = new Subscribers(this.tables);
  readonly #snapshots = new Snapshots({
    now: () => this.now(),
    view: () => this.surface.reader.whole(),
    bucket: (name) => this.bucket(name),
  });
  readonly #invalidations = new Invalidations({
    now: () => this.now(),
    tables: this.tables,
    view: () => this.surface.reader.whole(),
    handled: () => this.loop.handled(),
    scan: (bucket, range) => this.scan(bucket, range),
    write: (bucket, ops) => this.write(bucket, ops),
  });
  readonly readiness = new Readiness(
    () => this.health(),
    () => this.closed,
  );

  constructor(
    config: Config,
    place: Place,
    lives: Lives,
    wallClock: () => number,
    steward?: Steward,
    enclosure?: Enclosure,
  ) {
    super(config, lives, wallClock);
    this.#snapshots.registerTables(this.tables);
    this.#place = place;
    this.#enclosure = enclosure;
    this.#doctor = new Doctor(wallClock());
    this.overview = new Lookout({
      steward,
      seals: enclosure?.seals,
      recorder: this.#recorder,
      clock: () => Math.floor(wallClock()),
      present: () => this.#present(),
      enqueue: (input) => lives.life.loop?.enqueue(input),
    });
  }

  get id(): PeerId {
    return this.replica.peerId;
  }

  async addPeer(url: string): Promise<void> {
    const canonical = parsePeerUrl(url);
    if (isSamePlace(canonical, this.#place.url)) throw itself(url);
    await this.loop.ask({ kind: 'addPeer', url: canonical });
  }

  invite(options: InviteOptions): InviteResult {
    return this.#enclosed.admissions.invite(options);
  }

  async join(invitation: string): Promise<JoinResult> {
    const joined = await this.#enclosed.admissions.join(invitation);
    await this.loop.ask({ kind: 'addPeer', url: joined.url });
    return joined;
  }

  tokens(): TokenService {
    return this.#enclosed.tokens;
  }

  /** @throws `SECURITY_DISABLED` */
  get #enclosed(): Enclosure {
    if (this.#enclosure) return this.#enclosure;
    throw new RumeurError(
      'SECURITY_DISABLED',
      'security is off at this peer: it has no key, and needs neither invitations nor tokens',
      {
        hint: 'set security.mode to "required" in its config, and restart it',
      },
    );
  }

  async removePeer(peer: string, isEvicted: boolean): Promise<void> {
    const target = this.#other(peer);
    const row = this.getPeers().find((one) => placeOf(one) === target);
    // A key cannot be mistaken for another, and its thief is not to keep it by staying linked.
    if (isEvicted && row?.fingerprint !== peer) this.checkIsNoLinkedVoter(target);
    // The key of a replaced member is unknown, or now belongs to its successor. Only its id is evicted.
    const { replacedMembers = [] } = listReplacedMembers(this.replica.core, this.#links());
    if (isEvicted && this.#enclosure && !replacedMembers.some(({ id }) => id === target)) {
      await this.#enclosure.admissions.evict(peer, row);
      // No tombstone waits for a member that never ran, or has announced nothing.
      if (!isId(target) || (row?.fingerprint && !this.replica.core.members.get(target as PeerId))) return;
    }
    await this.loop.ask({ kind: isEvicted ? 'evict' : 'removePeer', target });
  }

  /** @throws `ARGUMENT_INVALID` for this peer itself, and for what no peer is called by */
  #other(urlOrId: string): string {
    const self = { id: this.replica.peerId, name: this.config.name, url: this.#place.url };
    const target = targetOf(urlOrId, self, this.getPeers());
    if (target === self.id) throw itself(urlOrId);
    return target;
  }

  async checkSync(): Promise<SyncCheck> {
    for (let round = 0; round < MAX_COMPARE_ROUNDS; round++) {
      const { timedOut = 0, isUnconfirmed = false } = await this.loop.ask({ kind: 'compare' });
      if (timedOut > 0) return { inSync: false, timedOut };
      // The status counts writes that were sent as received. Only an answer confirms that they arrived.
      const { inSync } = this.status();
      if (!inSync || !isUnconfirmed) return { inSync };
    }
    return { inSync: false };
  }

  async verify({ peer, bucket: name }: VerifyOptions = {}): Promise<BucketComparison[]> {
    const bucket = name === undefined ? {} : { bucket: this.bucket(name).name };
    const target = peer === undefined ? {} : { target: this.#other(peer) };
    const { comparisons } = await this.loop.ask({ kind: 'verify', ...target, ...bucket });
    const peers = this.getPeers();
    return comparisons.map((one) => {
      const policy = this.replica.core.buckets.get(one.bucket)?.policy;
      return comparisonOf(one, policy, this.surface.names.ofPeer(one.peer), peers);
    });
  }

  async snapshot(): Promise<Held> {
    await this.loop.handled();
    const all = [...this.ledBuckets.values()];
    // One that is far behind is refused when it is read, and keeps nobody from the others.
    if (all.length > 0)
      await Promise.allSettled(all.map(async (led) => led.whenReady(() => undefined, SNAPSHOT_WITHIN_MS)));
    return this.#snapshots.take(new Map(all.map(({ name, refusal }) => [name, refusal])));
  }

  invalidate(name: string, invalid: InvalidateFilter, caller = ''): Promise<number> {
    const { name: bucket } = this.bucketWith('lww', name, 'or delete by clear');
    const led = this.ledBuckets.get(name);
    const act = (): Promise<number> =>
      this.#invalidations.invalidate({ bucket, invalid, caller, hasLeader: led !== undefined });
    if (led) return this.freshen(name).then(() => led.whenReady(act));
    // Values may be absent because of deletes that are not flushed. An empty write waits for them.
    return act().then((count) => this.loop.write(bucket, []).then(() => count));
  }

  async countMatches(name: string, filter: InvalidateFilter): Promise<number> {
    const { name: bucket } = this.bucketWith('lww', name, 'or delete by clear');
    if (this.ledBuckets.has(name)) await this.freshen(name);
    return this.#invalidations.count(bucket, filter);
  }

  override changed(change: Change, at: number): void {
    if (isSystemBucket(change.bucket)) return;
    if (isGarbageCollection(change)) return this.#invalidations.changed(change);
    // What a repair takes out is an old write.
    const hasTravelled = change.from !== undefined && change.from.via !== 'repair';
    this.#recorder.changed(hasTravelled ? this.levels.arrived(change.entry.stamp, at) : undefined);
    super.changed(change, at);
    this.#invalidations.changed(change);
    this.#snapshots.changed(change);
  }

  async confirm(name: string, target: QuorumTarget, wanted: Quorum, withinMs: number): Promise<Confirmation> {
    const bucket = this.bucket(name);
    const collect = (): Promise<VersionVector> => collectDots(this.surface.reader, bucket, target);
    // A follower must first catch up with the state on which the leader found nothing to change.
    const dots = await (target.keys.length === 0 ? collect() : this.whenReadable(bucket, collect));
    const found = await this.loop.ask({ kind: 'confirm', bucket: bucket.name, dots, wanted, withinMs });
    const confirmed = new Set(found.holders);
    const missing = found.isReached
      ? []
      : this.replica.members.counted().filter(({ peer }) => !confirmed.has(peer));
    return {
      ...found,
      holders: found.holders.map((peer) => this.surface.names.ofPeer(peer)),
      missing: missing.map(({ peer: id, name: memberName }) => ({ id, name: memberName })),
    };
  }

  publish(topic: string, message: string): void {
    this.loop.enqueue({ kind: 'publish', topic, message });
  }

  subscribe(pattern: string, listener: (message: TopicMessage) => void): () => void {
    return this.#subscribers.add(pattern, ({ from, ...message }) =>
      listener({ ...message, from: this.surface.names.ofPeer(from) }),
    );
  }

  /** Called by the loop. */
  delivered(delivery: Delivery): void {
    if ('topic' in delivery) this.#subscribers.tell(delivery);
    else this.overview.delivered(delivery);
  }

  override close(): void {
    super.close();
    this.overview.close();
  }

  #present(): Present {
    const { replica, handle } = this.lives.life;
    const { failure, disk } = diskOf(this.lives.disk);
    return {
      replica,
      name: this.config.name,
      url: this.#place.url,
      clock: Math.floor(this.wallClock()),
      version: VERSION,
      uptimeMs: Math.round(performance.now() - this.#startedAt),
      links: this.#links(),
      view: handle.over ? undefined : replica.core.view,
      history: this.history,
      failure,
      diskBytes: disk?.fileBytes ?? null,
      buckets: () =>
        Object.fromEntries(
          Object.entries(this.buckets()).map(([name, info]) => [
            name,
            { ...info, ...this.#checkBucket(name) },
          ]),
        ),
    };
  }

  /** Returns the leadership of a bucket, and why a write to it would fail now. */
  #checkBucket(name: string): Pick<BucketStatus, 'leadership' | 'writeError'> {
    const { life, disk } = this.lives;
    const leadership = this.ledBuckets.get(name)?.leadership;
    const storeError = this.closed ?? disk.error ?? life.failure;
    const conditions = {
      core: life.replica.core,
      storeError,
      now: performance.now(),
      wall: this.wallClock(),
    };
    const writeError = findWriteError(conditions, name, leadership);
    return { ...(leadership && { leadership }), ...(writeError && { writeError }) };
  }

  getPeers(): PeerInfo[] {
    const links = this.#links();
    const rows = peersOf(this.replica.core, links, this.replica);
    return this.#enclosure?.admissions.named(rows, links) ?? rows;
  }

  /** None after a failure: the transport has closed them, but the replica hears of nothing any more. */
  #links(): readonly Link[] {
    return this.lives.life.failure ? [] : activeLinks(this.replica.core);
  }

  health(): Health {
    const { replica, handle } = this.lives.life;
    const [writeError] = shownBuckets(replica.core).flatMap(
      ({ name }) => this.#checkBucket(name).writeError ?? [],
    );
    const health = this.#doctor.examine({
      core: replica.core,
      links: this.#links(),
      failure: diskOf(this.lives.disk).failure,
      over: this.closed ?? handle.over,
      hasLeaders: [...this.ledBuckets.values()].every(({ leaderName }) => leaderName !== undefined),
      now: this.wallClock(),
    });
    return { ...health, writes: writeError && formatWriteError(writeError) };
  }

  status(): Status {
    const { replica, failure, handle, memory } = this.lives.life;
    const { core, members } = replica;
    const { disk } = this.lives;
    const links = this.#links();
    // Links that have gone silent stay open until the ping timeout, but prove nothing.
    const isIsolated =
      links.length > 0 && links.every(({ hello }) => hello && replica.liveness.isSuspect(hello.peer));
    const buckets = bucketsOf(
      core,
      links,
      failure !== undefined || !replica.core.isWhole || isIsolated,
      members,
      handle.over ? undefined : core.view,
    );
    for (const [name, bucket] of Object.entries(buckets)) {
      // To the replica what will end is a tombstone from the beginning.
      const expiring = this.expiring(name);
      bucket.keys += expiring;
      bucket.tombstones -= expiring;
      Object.assign(bucket, this.#checkBucket(name));
    }
    const held = heldOf(core);
    const [keyring, records] = [this.#enclosure?.keyring, core.buckets.get(TRUST_BUCKET)];
    return {
      id: replica.peerId,
      name: this.config.name,
      url: this.#place.url,
      version: VERSION,
      cluster: this.config.cluster.name,
      ...(keyring && {
        fingerprint: keyring.register.self,
        certificateExpiresAt: keyring.credentials.expiresAt,
      }),
      ...(allowsUnauthenticated(this.config) && { insecure: true }),
      uptimeMs: Math.round(performance.now() - this.#startedAt),
      storage: this.config.storage,
      durability: this.config.durability,
      readOnly: failure !== undefined || disk.error !== undefined,
      ...diskOf(disk),
      ...(memory && { memory: memory.status }),
      buckets,
      peers: syncOf(core, links, replica),
      inSync:
        Object.values(buckets).every((bucket) => bucket.inSync) &&
        links.every(
          (link) => !refusedOn(link).refused && (!records || !link.proven || isInSync(core, records, link)),
        ),
      ...listReplacedMembers(core, links),
      ...surroundingsOf(core, links, replica),
      ...(Object.keys(held).length > 0 ? { deferredUntil: held } : {}),
      latency: this.levels.read(),
      counters: { ...core.counters },
    };
  }
}

const itself = (urlOrId: string): RumeurError =>
  new RumeurError('ARGUMENT_INVALID', `${quote(urlOrId)} is this peer itself`, { hint: 'name another peer' });

/** Whether the change only removes an expired value. Readers learned of that when it expired. */
const isGarbageCollection = ({ entry, cell, from }: Change): boolean =>
  !from && !isLive(entry) && hasValue(entry) && !cell.includes(entry);
