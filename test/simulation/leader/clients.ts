import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { BUCKET } from '../../../simulator/world.ts';
import type { Random } from '../../../src/model/base/random.ts';
import type {
  OpResultRow,
  LeaderCommand,
  LeaderOp,
} from '../../../src/model/consensus/leader-command-types.ts';
import type { LockMode } from '../../../src/model/consensus/lock-info.ts';
import { dotFromText } from '../../../src/model/vector/dot.ts';
import { Violation } from '../violation.ts';
import { COUNTER, type CommitHistory, KEYS, MORE } from './history.ts';
import { IdempotentClients } from './idempotent-clients.ts';
import { getRaftGroup, type LeaderCluster, WITHIN_MS } from './cluster.ts';

const TTL_MS = 600;

/**
 * Simulated clients. They send every kind of command to random peers and check each result against the
 * history.
 */
export class SimClients {
  acknowledged = 0;
  reads = 0;
  readonly #cluster: LeaderCluster;
  readonly #history: CommitHistory;
  readonly #random: Random;
  /** Values whose writes were definitely rejected. */
  readonly #rejected = new Set<string | null>();
  /** The locks that clients believe they hold, with the expiry time of each lease. */
  readonly #leases = new Map<string, { readonly mode: LockMode; readonly token: number; until: number }>();
  readonly #idempotent: IdempotentClients;
  #count = 0;

  constructor(cluster: LeaderCluster, history: CommitHistory) {
    this.#cluster = cluster;
    this.#history = history;
    this.#random = cluster.world.stream('callers');
    this.#idempotent = new IdempotentClients(cluster, history, () => this.pickPeer());
  }

  get locks(): number {
    return this.#leases.size;
  }

  /** Picks a peer, usually one that believes it is the leader. */
  pickPeer(): SimPeer {
    const { leaders, world } = this.#cluster;
    const picksLeader = leaders.length > 0 && this.#random.float() < 0.8;
    return this.#random.pick(picksLeader ? leaders : world.peers) as SimPeer;
  }

  act(peer = this.pickPeer()): void {
    const key = this.#random.pick(KEYS) as string;
    this.#count++;
    const value = `"${this.#count}"`;
    if (this.#idempotent.tryAct(peer, key, value)) return;
    const commands = [
      () => this.#write(peer, [{ key, value }]),
      () => this.#write(peer, [{ key, value: null }]),
      () => this.#write(peer, [{ key, value, idempotencyKey: value }]),
      () => this.#write(peer, [{ key: COUNTER, increment: 1 }]),
      () => this.#write(peer, [{ key, value, ifVersion: this.#getVersion(peer, key) }]),
      () => this.#transact(peer),
      () => this.#cluster.send(peer, { do: 'write', ops: [{ key, value }], leaderOnlyAck: true }),
      () => this.read(peer),
      () => this.#lock(peer, value),
    ];
    this.#random.pick(commands)?.();
  }

  #getVersion(peer: SimPeer, key: string): string | null {
    const present = this.#history.valueAt(key, Infinity);
    if (!present) return null;
    const { bootstrapConfig } = getRaftGroup(peer).context.log.hardState;
    return `${bootstrapConfig?.writerId}.${present.seq}`;
  }

  /** Sends a transaction that is occasionally too large for one frame. */
  #transact(peer: SimPeer): void {
    const padding = this.#random.float() < 0.02 ? ' '.repeat(25_000) : '';
    const ops = KEYS.map((key, i) => {
      this.#count++;
      const suffix = i < KEYS.length - 1 ? MORE : '';
      return { key, value: `"${this.#count}${padding}${suffix}"` };
    });
    this.#write(peer, ops);
  }

  #write(peer: SimPeer, ops: readonly LeaderOp[], before = this.#history.writes.length, tries = 3): void {
    const op = ops[0] as LeaderOp;
    // A request with an idempotency key is always retried, even if it got a response.
    if (op.idempotencyKey !== undefined && tries > 1) {
      this.#cluster.world.after(this.#random.integer(1, 500), () =>
        this.#write(this.pickPeer(), ops, before, tries - 1),
      );
    }
    this.#cluster.send(peer, { do: 'write', ops, leaderOnlyAck: false }, (outcome) => {
      if (!(outcome instanceof Error)) {
        outcome.rows?.forEach((row, i) => this.#checkWriteResult(ops[i] as LeaderOp, row, before));
        return;
      }
      const isFinal = outcome.code !== 'OUTCOME_UNKNOWN' && op.idempotencyKey === undefined;
      if (isFinal && 'value' in op) this.#rejected.add(op.value);
      if (outcome.code !== 'PRECONDITION_FAILED' || !('ifVersion' in op)) return;
      // A version that was built before the peer knew the group's writer id can never match.
      if (op.ifVersion?.startsWith('undefined')) return;
      this.#checkWasTrue(op.key, before, (seq) => seq !== parseSeq(op.ifVersion));
    });
  }

  #checkWriteResult(op: LeaderOp, { version, found, sum }: OpResultRow, before: number): void {
    this.acknowledged++;
    const seq = parseSeq(version);
    if (seq === undefined) {
      this.#checkWasTrue(op.key, before, (present) => present === undefined);
      return;
    }
    const write = this.#history.writes[seq - 1];
    const former = this.#history.valueAt(op.key, seq - 1);
    const value = 'value' in op ? op.value : String(sum);
    if (write?.key !== op.key || write.value !== value) {
      throw new Violation(
        'lost ack',
        `${value} was acknowledged as write ${seq}, but that write is ${write?.value}`,
      );
    }
    if (seq <= before) {
      throw new Violation(
        'linearizable',
        `write ${seq} was requested after ${before} writes had been committed`,
      );
    }
    const isMet = !('ifVersion' in op) || parseSeq(op.ifVersion) === former?.seq;
    const isCounted = sum === undefined || sum === Number(former?.value ?? 0) + 1;
    const existed = former !== undefined;
    if (!isMet || !isCounted || found !== existed) {
      throw new Violation(
        'conditions',
        `write ${seq}, ${JSON.stringify(op)}, followed write ${former?.seq} of its key`,
      );
    }
  }

  /**
   * Checks that the result of a request matches the state of the key at some point after the request was
   * sent.
   */
  #checkWasTrue(key: string, before: number, holds: (seq: number | undefined) => boolean): void {
    for (let n = before; n <= this.#history.writes.length; n++) {
      if (holds(this.#history.valueAt(key, n)?.seq)) return;
    }
    throw new Violation('conditions', `the result for '${key}' matches no state since write ${before}`);
  }

  /** Performs a linearizable read in the same way as the library. */
  read(peer: SimPeer): void {
    const before = this.#history.writes.length;
    const { incarnation } = peer;
    const checkRead = (outcome: unknown): void => {
      if (outcome instanceof Error || peer.incarnation !== incarnation) return;
      if (!getRaftGroup(peer).context.log.isConsistent) return;
      const n = this.#history.read(peer);
      this.reads++;
      if (n < before) {
        throw new Violation(
          'linearizable',
          `a read at ${peer.url} shows ${n} writes, but ${before} were committed`,
        );
      }
    };
    this.#cluster.send(peer, { do: 'read' }, (outcome) => {
      if (outcome instanceof Error || peer.incarnation !== incarnation) return;
      this.#cluster.request(
        peer,
        (request) => ({ kind: 'catchUp', request, bucket: BUCKET, withinMs: WITHIN_MS }),
        checkRead,
      );
    });
  }

  #lock(peer: SimPeer, id: string): void {
    const mode = this.#random.float() < 0.3 ? 'shared' : 'exclusive';
    const waitMs = this.#random.integer(0, 1) * 300;
    this.#hold(
      peer,
      { do: 'lock', name: 'jobs', id, mode, ttlMs: TTL_MS, waitMs, waitedMs: 0, by: peer.url },
      mode,
    );
  }

  /**
   * Acquires or renews a lock. The lease is timed from the moment when the request is sent. After a random
   * delay, the client renews the lock, releases it or lets it expire.
   */
  #hold(
    peer: SimPeer,
    command: LeaderCommand & { readonly name: string; readonly id: string },
    mode: LockMode,
  ): void {
    const { world } = this.#cluster;
    const { name, id } = command;
    const until = world.now + TTL_MS;
    this.#cluster.send(peer, command, (outcome) => {
      if (outcome instanceof Error || !outcome.held || world.now >= until) return;
      const lease = { mode, token: outcome.held.fencingToken, until };
      for (const [holderId, held] of this.#leases) {
        if (holderId === id) continue;
        if (mode === 'shared' && held.mode === 'shared') continue;
        if (held.until > world.now || held.token >= lease.token) {
          throw new Violation(
            'lock exclusion',
            `token ${lease.token} was granted while token ${held.token} is held until ${held.until}`,
          );
        }
      }
      this.#leases.set(id, lease);
      world.after(this.#random.integer(1, TTL_MS / 2), () => {
        const next = this.#random.pick(['renew', 'unlock', undefined] as const);
        if (next === 'renew') this.#hold(this.pickPeer(), { do: next, name, id }, mode);
        if (next !== 'unlock') return;
        lease.until = 0;
        this.#cluster.send(this.pickPeer(), { do: next, name, id });
      });
    });
  }

  /** Checks at the end of a run that no write was applied twice, and no rejected write was applied. */
  checkAll(): void {
    this.#idempotent.checkAll();
    const seen = new Set<string>();
    for (const { key, value, seq } of this.#history.writes) {
      if (!KEYS.includes(key) || value === null) continue;
      if (this.#rejected.has(value)) throw new Violation('rejected write applied', `write ${seq}`);
      if (seen.has(value)) throw new Violation('duplicate write', `write ${seq} repeats ${value}`);
      seen.add(value);
    }
  }
}

const parseSeq = (version: string | null | undefined): number | undefined =>
  version ? dotFromText(version).seq : undefined;
