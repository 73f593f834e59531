import { toLayoutSeed } from '../../model/placement/bucket-ids.ts';
import { computeLayout } from '../../model/placement/layout.ts';
import {
  type BucketDefinition,
  DEFAULT_REPLICAS,
  type ShardLayout,
} from '../../model/placement/statements.ts';
import { type BucketRef, listStoredNames, toQualifiedName } from '../../model/placement/stored-names.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { PlacementState } from './placement-state.ts';

/** How long the first member waits, so that one statement covers several changes. */
const FIRST_DELAY_MS = 500;
/** How much longer each further member waits. It adds the statement only if the others have failed to. */
const FALLBACK_DELAY_MS = 3_000;
const MAX_FALLBACKS = 10;
/**
 * How long a peer waits before it corrects a layout for which it has seen no cause. The author of that layout
 * may have member records that have not arrived yet.
 */
const DISAGREEMENT_DELAY_MS = 20_000;
/** That delay doubles with each correction, so that a lasting disagreement moves few shards. */
const MAX_DOUBLINGS = 12;

/** When to check one bucket next, and what this peer knew when it decided that. */
interface Check {
  /** What the layout depends on, and the layout itself. Both are JSON, so that they are easy to compare. */
  readonly inputs: string;
  readonly layout: string;
  /** The number of times that this peer has published since `inputs` last changed. */
  published: number;
  dueAt: number;
}

/** Finds the `layout` statements that follow from a change of the members. */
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
    const definitions = options.durable ? this.#state.catalog.list() : [];
    const checks = new Map<string, Check>();
    for (const definition of definitions) {
      if (definition.shards === undefined) continue;
      checks.set(toQualifiedName(definition), this.#schedule(now, definition));
    }
    this.#checks = checks;
    this.#changed = undefined;
    this.#updateWakeAt();
  }

  #schedule(now: number, definition: BucketDefinition): Check {
    const state = this.#state;
    const key = toQualifiedName(definition);
    const last = this.#checks.get(key);
    const current = state.catalog.getLayout(definition);
    const candidates = state.listShardCandidates(definition);
    const inputs = JSON.stringify([definition.revision, candidates]);
    const layout = JSON.stringify(current ?? null);
    const hasSameInputs = last?.inputs === inputs;
    const hasSameLayout = last?.layout === layout;
    if (hasSameInputs && hasSameLayout) return last;

    const published = hasSameInputs ? last.published : 0;
    const check = { inputs, layout, published, dueAt: now };
    // A peer without a record or a known key may still be a member. This peer then lets the others decide first.
    const holders = current?.peers ?? [];
    const hasUnknownHolder = holders.some((peer) => !state.isKnown(peer));
    if (key === this.#changed && !hasUnknownHolder) return check;

    const hasSeenChange = last !== undefined && !hasSameInputs;
    const needsNewLayout = !current || hasSeenChange;
    const mayActFirst = needsNewLayout && !hasUnknownHolder;
    const ownDelayMs = mayActFirst ? FIRST_DELAY_MS : getCorrectionDelayMs(published);
    const fallbackDelayMs = FALLBACK_DELAY_MS * this.#getRank();
    check.dueAt += ownDelayMs + fallbackDelayMs;
    // Inputs that keep changing must not postpone the check forever.
    if (hasSameLayout) check.dueAt = Math.min(check.dueAt, last.dueAt);
    return check;
  }

  /** Counts the running members that go before this peer. */
  #getRank(): number {
    const { self, members } = this.#core;
    const allMembers = this.#state.listMatching([]);
    const before = allMembers.filter((peer) => peer < self.peer && !members.isDown(peer));
    return Math.min(before.length, MAX_FALLBACKS);
  }

  /** Returns the statements to add now. If the caller fails to add one, it is returned again later. */
  takeDue({ now }: Turn): ShardLayout[] {
    if (now < this.nextWakeAt) return [];
    const statements = this.#state.catalog.list().flatMap((definition) => {
      const check = this.#checks.get(toQualifiedName(definition));
      if (!check || now < check.dueAt) return [];
      const missing = this.#planLayout(definition);
      if (missing.length > 0) {
        check.published++;
        check.dueAt = now + getCorrectionDelayMs(check.published);
      } else {
        check.dueAt = Infinity;
      }
      return missing;
    });
    this.#updateWakeAt();
    return statements;
  }

  #updateWakeAt(): void {
    this.nextWakeAt = Infinity;
    for (const { dueAt } of this.#checks.values()) this.nextWakeAt = Math.min(this.nextWakeAt, dueAt);
  }

  /** Returns the next layout, unless the current one is right. Without candidates, the current one stays. */
  #planLayout(definition: BucketDefinition): ShardLayout[] {
    const { name, id, replicas = DEFAULT_REPLICAS } = definition;
    const candidates = this.#state.listShardCandidates(definition);
    if (candidates.length === 0) return [];
    const previous = listStoredNames(definition).map((stored) => this.#state.listAssigned(stored));
    const seed = toLayoutSeed(id);
    const next = computeLayout({ previous, candidates, replicas, seed });
    if (JSON.stringify(next) === JSON.stringify(previous)) return [];
    const peers = [...new Set(next.flat())].sort();
    const revision = (this.#state.catalog.getLayout(definition)?.revision ?? 0) + 1;
    const holders = next.map((ids) => ids.map((peer) => peers.indexOf(peer)));
    return [{ kind: 'layout', name, id, revision, peers, holders }];
  }
}

function getCorrectionDelayMs(published: number): number {
  const corrections = Math.max(0, published - 1);
  return DISAGREEMENT_DELAY_MS * 2 ** Math.min(corrections, MAX_DOUBLINGS);
}
