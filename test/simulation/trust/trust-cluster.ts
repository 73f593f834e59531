import assert from 'node:assert/strict';
import { EPOCH } from '../../../simulator/world.ts';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { computeDigest } from '../../../src/model/security/key-fingerprint.ts';
import { listDeadRecords, purgeEndedTokens } from '../../../src/model/security/sweep-trust-store.ts';
import type { TrustStore } from '../../../src/model/security/trust-store.ts';
import {
  buildMembershipProof,
  formatClusterFingerprint,
  getEvictionPin,
  passesEvictions,
  verifyMembershipProof,
} from '../../../src/protocol/membership-proof.ts';
import { dial, type HandshakeContext, listen } from '../../../src/protocol/peer-authentication.ts';
import { buildHandshakeContext, createTrustStore, REDEEMER, runHandshake } from '../security/handshake.ts';

export const DAY_MS = 86_400_000;
const RETENTION_MS = 7 * DAY_MS;

/** Returns a client that has the current cluster fingerprint of `anchor`. `forgery` replaces fields of the proof. */
export function createClient(anchor: TrustStore): (server: TrustStore, forgery?: object) => boolean {
  const pins = formatClusterFingerprint(anchor).split('.').slice(2);
  return (server, forgery) => {
    const honest = JSON.parse(buildMembershipProof(server, anchor.self, 'x')) as object;
    const context = { anchor: anchor.self, binding: 'x', verifier: anchor.signer };
    const proof = verifyMembershipProof(JSON.stringify({ ...honest, ...forgery }), context);
    if (!proof) return false;
    const byPin = new Map(proof.evictions.map((eviction) => [getEvictionPin(eviction), eviction]));
    return passesEvictions(proof.chain, byPin, pins);
  };
}

/**
 * Trust stores with the real handshake and the real sweep, but without replicas. It copies the records between
 * the stores directly, so a simulated year takes seconds. replicas.ts covers the replication.
 */
export class TrustCluster {
  now = EPOCH;
  readonly root = createTrustStore('root');
  readonly online = new Set([this.root]);
  readonly skews = new WeakMap<TrustStore, number>();
  readonly temporary = new WeakSet<TrustStore>();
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
    by: 'record' | 'secret' | 'invitation' = 'record',
    redeemer = REDEEMER,
  ): string {
    const toContext = (store: TrustStore): HandshakeContext =>
      buildHandshakeContext(store, {
        clock: this.getClock(store),
        macs: (text) => (by === 'secret' ? [computeDigest(text)] : []),
        isTemporary: this.temporary.has(store),
      });
    const invitation = {
      url: 'http://inviter:1',
      key: listener.self,
      secret: 'invited',
      maxClockDriftMs: Infinity,
    };
    try {
      runHandshake(
        dial(toContext(dialer), by === 'invitation' ? invitation : undefined),
        listen(toContext(listener), redeemer),
      );
      return 'accepted';
    } catch (error) {
      if (error instanceof RumeurError && error.details) return String(error.details['refused']);
      throw error;
    }
  }

  join(at = this.root, by: 'secret' | 'invitation' = 'invitation'): TrustStore {
    const store = this.createStore();
    assert.equal(this.meet(store, at, by), 'accepted', 'a new peer must be able to join');
    store.declare({ kind: 'peer', subject: store.self.slice(0, 21) });
    this.sync([at, store]);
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

  sweep(group = [...this.online]): void {
    this.sync(group);
    for (const store of group) {
      // The neighbours do not confirm a clock that is ahead.
      purgeEndedTokens(store, Math.min(this.now, this.getClock(store)), RETENTION_MS);
    }
    this.sync(group);
    for (const store of group) store.discard(listDeadRecords(store.state));
  }

  passDays(days: number, group?: TrustStore[]): void {
    for (let day = 0; day < days; day++) {
      this.now += DAY_MS;
      this.sweep(group);
    }
  }

  /** Admits keys that never come online, and returns them. */
  admitVanishing(by: TrustStore, count: number): string[] {
    const keys = Array.from({ length: count }, () => computeDigest(`gone ${this.#serial++}`));
    for (const subject of keys) by.declare({ kind: 'admit', subject, name: 'gone' });
    return keys;
  }

  evict(by: TrustStore, target: TrustStore): void {
    by.declare(by.state.buildEviction(target.self));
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
