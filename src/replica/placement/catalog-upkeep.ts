import { computeLayout } from '../../model/placement/layout.js';
import {
  type BucketDefinition,
  type CatalogStatement,
  DEFAULT_REPLICAS,
  type ShardLayout,
} from '../../model/placement/statements.js';
import { type BucketRef, listStoredNames, toQualifiedName } from '../../model/placement/stored-names.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import type { PlacementState } from './placement-state.js';

/** How long the first admin waits, so that one statement covers several changes. */
const FIRST_DELAY_MS = 500;
/** How much longer each further admin waits. It adds the statement only if the others have failed to. */
const FALLBACK_DELAY_MS = 3_000;
const MAX_FALLBACKS = 10;
/**
 * How long a peer waits before it corrects a layout for which it has seen no cause. The author of that layout
 * may have member records that have not arrived yet.
 */
const DISAGREEMENT_DELAY_MS = 20_000;
/** That delay doubles with each correction, so that a lasting disagreement cannot fill the catalog. */
const MAX_DOUBLINGS = 12;
/**
 * Signed records are never removed, and a member can cause a layout at will by vacating. After a burst, a secure
 * cluster therefore gives a bucket one layout per interval, unless an operator changes its definition.
 */
const LAYOUT_BURST = 100;
const LAYOUT_INTERVAL_MS = 600_000;

/** When to check one bucket next, and what this peer knew when it decided that. */
interface Check {
  readonly inputs: string;
  readonly layout: string;
  /** The number of times that this peer has published since `inputs` last changed. */
  published: number;
  /** The time until which the past layouts use up the rate limit. */
  readonly usedUntil: number;
  dueAt: number;
}

/**
 * Finds the `layout` and `settle` statements that follow from a change of the members. Only admins add them.
 */
export class CatalogUpkeep {
  readonly #core: ReplicaCore;
  readonly #state: PlacementState;
  /** By qualified name. */
  #checks = new Map<string, Check>();
  #version = -1;
  /** The bucket that this peer has changed in this turn. */
  #changed: string | undefined;
  nextWakeAt = Infinity;

  constructor(core: ReplicaCore, state: PlacementState) {
    this.#core = core;
    this.#state = state;
  }

  /** The peer that changes a definition computes its layout without a delay. */
  onChanged(bucket: BucketRef): void {
    this.#changed = toQualifiedName(bucket);
  }

  end({ now }: Turn): void {
    const { options, isRecovered } = this.#core;
    if (this.#version === this.#state.version || !isRecovered) return;
    this.#version = this.#state.version;
    const isAdmin = options.durable && options.trustStore?.state.isRestricted !== true;
    const definitions = isAdmin ? this.#state.catalog.list().filter((one) => one.shards ?? one.formerOn) : [];
    this.#checks = new Map(definitions.map((one) => [toQualifiedName(one), this.#schedule(now, one)]));
    this.#changed = undefined;
    this.#updateWakeAt();
  }

  #schedule(now: number, definition: BucketDefinition): Check {
    const state = this.#state;
    const key = toQualifiedName(definition);
    const last = this.#checks.get(key);
    const current = state.catalog.getLayout(definition);
    const candidates = definition.shards && state.listShardCandidates(definition);
    const inputs = JSON.stringify([definition.revision, candidates, this.#maySettle(definition)]);
    const layout = JSON.stringify(current ?? null);
    if (last?.inputs === inputs && last.layout === layout) return last;
    // A peer without a record or a role may still be a member. This peer then lets the others decide first.
    const isInformed = current?.peers.every((peer) => state.isKnown(peer)) ?? true;
    const published = last?.inputs === inputs ? last.published : 0;
    const hasCause = isInformed && (!current || (last !== undefined && last.inputs !== inputs));
    const isCharged = this.#core.options.trustStore !== undefined && last?.layout !== layout;
    const usedUntil = Math.max(last?.usedUntil ?? now, now) + (isCharged ? LAYOUT_INTERVAL_MS : 0);
    const delayMs =
      Math.max(0, usedUntil - now - LAYOUT_BURST * LAYOUT_INTERVAL_MS) +
      (hasCause ? FIRST_DELAY_MS : getCorrectionDelayMs(published)) +
      FALLBACK_DELAY_MS * this.#getRank();
    const earlier = last?.layout === layout ? last.dueAt : Infinity;
    return {
      inputs,
      layout,
      published,
      usedUntil,
      dueAt: key === this.#changed && isInformed ? now : Math.min(earlier, now + delayMs),
    };
  }

  /** Counts the running admins that go before this peer. */
  #getRank(): number {
    const { self, members } = this.#core;
    const before = this.#state
      .listMatching([])
      .filter((peer) => peer < self.peer && !members.isDown(peer) && this.#state.getRole(peer) !== 'member');
    return Math.min(before.length, MAX_FALLBACKS);
  }

  /** Returns the statements to add now. If the caller fails to add one, it is returned again later. */
  takeDue({ now }: Turn): CatalogStatement[] {
    if (now < this.nextWakeAt) return [];
    const statements = this.#state.catalog.list().flatMap((definition) => {
      const check = this.#checks.get(toQualifiedName(definition));
      if (!check || now < check.dueAt) return [];
      const { name, id, revision } = definition;
      const missing: CatalogStatement[] = this.#planLayout(definition);
      if (this.#maySettle(definition)) missing.push({ kind: 'settle', name, id, revision });
      if (missing.length > 0) check.published++;
      check.dueAt = missing.length > 0 ? now + getCorrectionDelayMs(check.published) : Infinity;
      return missing;
    });
    this.#updateWakeAt();
    return statements;
  }

  #updateWakeAt(): void {
    this.nextWakeAt = Math.min(...[...this.#checks.values()].map(({ dueAt }) => dueAt));
  }

  /** Returns the next layout, unless the current one is right. Without candidates, the current one stays. */
  #planLayout(definition: BucketDefinition): ShardLayout[] {
    const { name, id, shards, replicas = DEFAULT_REPLICAS } = definition;
    const candidates = this.#state.listShardCandidates(definition);
    if (shards === undefined || candidates.length === 0) return [];
    const previous = listStoredNames(definition).map((stored) => this.#state.listAssigned(stored));
    const next = computeLayout({ previous, candidates, replicas, seed: parseInt(id.slice(0, 6), 36) });
    if (JSON.stringify(next) === JSON.stringify(previous)) return [];
    const peers = [...new Set(next.flat())].sort();
    const revision = (this.#state.catalog.getLayout(definition)?.revision ?? 0) + 1;
    const holders = next.map((ids) => ids.map((peer) => peers.indexOf(peer)));
    return [{ kind: 'layout', name, id, revision, peers, holders }];
  }

  /** Whether the bucket is served, and no peer needs its `formerOn` any more. */
  #maySettle(definition: BucketDefinition): boolean {
    const state = this.#state;
    return (
      definition.formerOn !== undefined &&
      !state.listFormerHolders(definition).some(({ hasAccess }) => hasAccess) &&
      listStoredNames(definition).every((stored) =>
        state.listCopies(stored).some((copy) => copy.state === 'serving'),
      )
    );
  }
}

const getCorrectionDelayMs = (published: number): number =>
  DISAGREEMENT_DELAY_MS * 2 ** Math.min(Math.max(0, published - 1), MAX_DOUBLINGS);
