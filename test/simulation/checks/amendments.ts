import { getVersion } from '../../../src/model/renewals-and-invalidations.ts';
import type { BucketName } from '../../../src/model/base/ids.ts';
import type { Cell } from '../../../src/model/cell.ts';
import { type Dot, dotToText } from '../../../src/model/vector/dot.ts';
import { compareWrites, type Entry } from '../../../src/model/entry.ts';
import { getExpiry, filterVisible } from '../../../src/model/ttl.ts';
import type { LocalOp } from '../../../src/model/write-op.ts';
import type { SimPeer } from '../../../simulator/sim-peer.ts';
import { YEAR_2100 } from '../../../simulator/state-dump.ts';
import { Violation } from '../violation.ts';
import { type BucketLog, isSameDot } from './op-log.ts';

/**
 * Describes an amendment, which is a write that renews or invalidates an earlier `set`. The kind `cleanup` is
 * an invalidation that a peer wrote on its own, without a client request.
 */
interface Intent {
  readonly kind: 'renewal' | 'invalidation' | 'cleanup';
  /** The version of the `set` that is being renewed or invalidated. */
  readonly target: Dot;
}

/** Returns the value that readers would see if TTLs were ignored. */
const findValue = (cell: Cell): Entry | undefined => filterVisible(cell, () => 0).at(-1);

/**
 * Checks that TTL renewals and invalidations in `lww` buckets never restore a removed value. The checks use
 * only the client's request and the written values, which are unique. They are independent of the entry
 * metadata and of the policy code. As a result, they also catch a policy that wrongly treats a renewal or an
 * invalidation as an ordinary write.
 */
export class AmendmentChecker {
  /** The intent of each amendment (a TTL renewal or an invalidation), keyed by bucket and version. */
  readonly #intents = new Map<string, Intent>();

  /** Records the entry that was written for a client's operation. */
  recordOp(name: BucketName, op: LocalOp, entry: Entry, log: BucketLog): void {
    const id = `${name} ${dotToText(entry)}`;
    if ('invalidates' in op) this.#intents.set(id, { kind: 'invalidation', target: op.invalidates });
    const target = 'touch' in op ? findSet(log, entry) : undefined;
    if (target) this.#intents.set(id, { kind: 'renewal', target });
  }

  /**
   * Checks an invalidation that the peer wrote without a client request. Its target must be a version that
   * was already superseded, invalidated or expired.
   */
  checkCleanup(peer: SimPeer, name: BucketName, entry: Entry, log: BucketLog): void {
    if (entry.meta?.amends === undefined || this.#getIntent(name, entry)) return;
    const target = getVersion(entry);
    const endsTarget = (op: Entry): boolean => {
      const intent = this.#getIntent(name, op);
      const expires = getExpiry(op) < YEAR_2100;
      if (intent) {
        if (!isSameDot(intent.target, target)) return false;
        // An invalidation always ends its target. A renewal does so only by expiring.
        return intent.kind !== 'renewal' || expires;
      }
      if (isSameDot(op, target)) return expires;
      return compareWrites(op, target) > 0;
    };
    const otherWrites = log.listByKey(entry.key).filter((op) => !isSameDot(op, entry));
    if (!otherWrites.some(endsTarget)) {
      throw new Violation('cleanup', `${peer.url} invalidates ${dotToText(target)}, which is still current`);
    }
    this.#intents.set(`${name} ${dotToText(entry)}`, { kind: 'cleanup', target });
  }

  /**
   * Checks that a TTL renewal does not bring back a value that the peer had replaced, deleted or
   * garbage-collected.
   * @param covered returns whether a given version was in the peer's version vector before the current event
   */
  checkChange(
    peer: SimPeer,
    name: BucketName,
    { before, after }: { before: Cell; after: Cell },
    covered: (dot: Dot) => boolean,
  ): void {
    const shown = findValue(after);
    if (!shown || shown.value === findValue(before)?.value) return;
    const intent = this.#getIntent(name, shown);
    if (!intent) return;
    // The peer cannot have removed a value that it had never received.
    if (!covered(intent.target)) return;
    throw new Violation(
      'resurrected',
      `${peer.url} shows ${shown.value} under '${shown.key}' again, because of the renewal ${dotToText(shown)}`,
    );
  }

  /**
   * Checks the value of a key after convergence. The latest `set` or `delete` must win. A TTL renewal or an
   * invalidation may take effect only if it refers to the winning write.
   */
  checkAtRest(peer: SimPeer, name: BucketName, key: string, covered: readonly Entry[], log: BucketLog): void {
    const ordered = covered.toSorted(compareWrites);
    // Look up the `set` that each renewal or invalidation refers to. That `set` may be missing from
    // `covered`, because it may have been lost in a crash.
    const versions = ordered.map((op) => this.#getIntent(name, op)?.target ?? op);
    const sets = versions.flatMap((version) => log.find(version) ?? []);
    const winner = sets.sort(compareWrites).at(-1);
    const amendments = ordered.filter((op) => {
      const intent = this.#getIntent(name, op);
      return intent && winner && isSameDot(intent.target, winner);
    });
    const last = amendments.at(-1) ?? winner;
    const isInvalidated = amendments.some(({ value }) => value === null);
    const isGone = !last || getExpiry(last) < YEAR_2100 || isInvalidated;
    const expected = isGone ? null : last.value;
    const visible = filterVisible(peer.view.get(name, key), () => YEAR_2100);
    const shown = visible.at(-1)?.value ?? null;
    if (shown !== expected) {
      throw new Violation('amended', `'${key}' of '${name}' holds ${shown}, and should hold ${expected}`);
    }
  }

  #getIntent(name: BucketName, entry: Entry): Intent | undefined {
    return this.#intents.get(`${name} ${dotToText(entry)}`);
  }
}

/**
 * Returns the `set` operation that originally wrote the value of a TTL renewal. Two `set` operations have the
 * same value only if two peers executed the same idempotent request. In that case, the renewal's metadata
 * identifies the right operation.
 */
function findSet(log: BucketLog, renewal: Entry): Entry | undefined {
  const writes = log.listByKey(renewal.key).filter((op) => op.value === renewal.value);
  const renewed = writes.find((op) => isSameDot(op, getVersion(renewal)) && !isSameDot(op, renewal));
  return renewed ?? writes[0];
}
