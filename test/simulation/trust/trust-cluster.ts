import assert from 'node:assert/strict';
import { EPOCH } from '../../../simulator/world.js';
import { RumeurError } from '../../../src/model/base/errors.js';
import { adoptOfferedCheckpoint } from '../../../src/model/security/adopt-checkpoint.js';
import { computeDigest } from '../../../src/model/security/key-fingerprint.js';
import type { SweepContext } from '../../../src/model/security/retention.js';
import type { PeerRole } from '../../../src/model/security/role.js';
import { sweepTrustStore } from '../../../src/model/security/sweep-trust-store.js';
import type { TrustStore } from '../../../src/model/security/trust-store.js';
import { dial, type HandshakeContext, listen } from '../../../src/protocol/peer-authentication.js';
import { buildHandshakeContext, createTrustStore, REDEEMER, runHandshake } from '../security/handshake.js';

export const DAY_MS = 86_400_000;
const RETENTION_MS = 7 * DAY_MS;

/**
 * Trust stores with the real handshake and the real sweep, but without replicas. It copies the records between
 * the stores directly, so a simulated year takes seconds. replicas.ts covers the replication.
 */
export class TrustCluster {
  now = EPOCH;
  readonly root = createTrustStore('root');
  readonly online = new Set([this.root]);
  readonly skews = new WeakMap<TrustStore, number>();
  #serial = 0;

  getClock(store: TrustStore): number {
    return this.now + (this.skews.get(store) ?? 0);
  }

  createStore(): TrustStore {
    return createTrustStore(`peer ${this.#serial++}`);
  }

  /** Runs a handshake, and returns `accepted` or the reason for the refusal. */
  meet(
    dialer: TrustStore,
    listener: TrustStore,
    by: 'record' | 'secret' | PeerRole = 'record',
    hasSecret = by === 'secret',
  ): string {
    const toContext = (store: TrustStore): HandshakeContext =>
      buildHandshakeContext(store, {
        clock: this.getClock(store),
        macs: (text) => (hasSecret ? [computeDigest(text)] : []),
        trusts: (key) => store.listedKeys.includes(key),
      });
    const invitation = {
      url: 'http://inviter:1',
      key: listener.self,
      secret: 'invited',
      maxClockDriftMs: Infinity,
    };
    const isInvited = by === 'admin' || by === 'member';
    const redeemer = isInvited
      ? { ...REDEEMER, getAccess: () => ({ role: by, labels: { as: by } }) }
      : REDEEMER;
    try {
      runHandshake(
        dial(toContext(dialer), isInvited ? invitation : undefined),
        listen(toContext(listener), redeemer),
      );
      return 'accepted';
    } catch (error) {
      if (error instanceof RumeurError && error.details) return String(error.details['refused']);
      throw error;
    }
  }

  join(at = this.root, by: 'secret' | PeerRole = 'admin'): TrustStore {
    const store = this.createStore();
    assert.equal(this.meet(store, at, by), 'accepted', 'a new peer must be able to join');
    store.declare({ kind: 'peer', subject: store.self.slice(0, 21) });
    this.sync([at, store]);
    adoptOfferedCheckpoint(store, this.now);
    this.online.add(store);
    return store;
  }

  copy(from: TrustStore, to: TrustStore): void {
    for (const record of from.records) to.addVerified(record);
  }

  sync(stores: Iterable<TrustStore> = this.online): void {
    const [first, ...others] = stores;
    if (!first) return;
    for (const store of others) this.copy(store, first);
    for (const store of others) this.copy(first, store);
  }

  getContext(store: TrustStore, group: readonly TrustStore[] = []): SweepContext {
    const linked = new Set(group.filter((other) => other !== store).map(({ self }) => self));
    // The neighbours do not confirm a clock that is ahead.
    const now = Math.min(this.now, this.getClock(store));
    return { now, retentionMs: RETENTION_MS, linked, isTemporary: false };
  }

  sweep(group = [...this.online]): void {
    this.sync(group);
    for (const store of group) {
      adoptOfferedCheckpoint(store, this.now);
      const { declarations } = store;
      sweepTrustStore(store, this.getContext(store, group));
      if (store.declarations === declarations) continue;
      for (const other of group) this.copy(store, other);
    }
  }

  passDays(days: number, group?: TrustStore[]): void {
    for (let day = 0; day < days; day++) {
      this.now += DAY_MS;
      this.sweep(group);
    }
  }

  /** Admits keys that never come online. */
  admitVanishing(by: TrustStore, count: number, at = this.getClock(by)): void {
    const { root } = by.state;
    for (let i = 0; i < count; i++) {
      by.declare({ kind: 'admit', subject: computeDigest(`gone ${this.#serial++}`), name: 'gone', at, root });
    }
  }

  /** Lets enough keys come and go that the next sweep proposes to forget the peers that are offline now. */
  prepareCheckpoint(by = this.root): void {
    this.admitVanishing(by, 40);
    this.passDays(5);
    this.admitVanishing(by, 64);
    this.passDays(10);
    this.now += DAY_MS;
  }

  age(by = this.root): void {
    const before = this.now;
    this.prepareCheckpoint(by);
    this.passDays(3);
    for (const { state } of this.online) {
      assert(state.cutoff > before, 'each running peer must adopt a checkpoint');
    }
  }

  evict(by: TrustStore, target: TrustStore): void {
    by.declare(by.state.buildEviction(target.self, this.getClock(by)));
    this.online.delete(target);
  }

  issue(by: TrustStore, ttlMs?: number): string {
    const subject = computeDigest(`token ${this.#serial++}`);
    const createdAt = this.getClock(by);
    const expiresAt = ttlMs === undefined ? null : createdAt + ttlMs;
    const serial = by.state.tokenTable.getNextSerial(by.self, createdAt);
    by.declare({ kind: 'token', subject, name: 'job', grants: [], createdAt, expiresAt, serial });
    return subject;
  }

  revoke(by: TrustStore, token: string): void {
    by.declare(by.state.tokenTable.buildRevocation(token, this.getClock(by)));
  }
}
