import { BucketIds } from '../../model/placement/bucket-ids.ts';
import { describeTtlDifference } from '../../model/placement/bucket-ttl.ts';
import { describeConfigDifference } from '../../model/placement/config-buckets.ts';
import type { BucketChange } from '../../model/placement/placement-view.ts';
import { createConflictError } from '../../model/placement/conflict-error.ts';
import type { BucketDefinition } from '../../model/placement/statements.ts';
import type { BucketState } from '../core/bucket-state.ts';
import {
  type Component,
  type EventListeners,
  type InputHandlers,
  type MessageHandlers,
  rejectRequest,
} from '../core/component.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';
import type { StoredState } from '../state/store-interface.ts';
import { planChange } from './bucket-changes.ts';
import { CatalogUpkeep } from './catalog-upkeep.ts';
import { ConfigSeeding } from './config-seeding.ts';
import { CopyLifecycle } from './copy-lifecycle.ts';
import { CopyQueries } from './copy-queries.ts';
import { Handover } from './handover.ts';
import { LocalCopies } from './local-copies.ts';
import type { PlacementState } from './placement-state.ts';
import { StoredStatements } from './stored-statements.ts';

/**
 * The component that replicates the bucket catalog, and makes this peer's copies follow it. See
 * docs/internals/placement.md.
 *
 * The constructor loads the catalog and opens the stored copies, so that both can be read before the first
 * input. It must run before the constructors of the other components.
 */
export class Placement implements Component {
  readonly name = 'placement';
  readonly #state: PlacementState;
  readonly #core: ReplicaCore;
  readonly #statements: StoredStatements;
  readonly #ids: BucketIds;
  readonly #seeding: ConfigSeeding;
  readonly #upkeep: CatalogUpkeep;
  readonly #lifecycle: CopyLifecycle;
  /** The requests whose statements are not on disk yet. */
  #flushing: { readonly mark: number; readonly request: number; readonly definition: BucketDefinition }[] =
    [];
  #catalogVersion = 0;
  /** The warnings about the current catalog, which have been logged. */
  #warnings: ReadonlySet<string> = new Set();
  readonly handlers: MessageHandlers;
  readonly inputs: InputHandlers;
  readonly on: EventListeners;

  /** @param bucket the catalog bucket */
  constructor(core: ReplicaCore, state: PlacementState, bucket: BucketState, stored: StoredState) {
    const queries = new CopyQueries(core);
    const copies = new LocalCopies(core, state, stored);
    const handover = new Handover(core, copies, queries);
    this.#core = core;
    this.#state = state;
    this.#statements = new StoredStatements(core, state.catalog, bucket);
    this.#ids = new BucketIds(core.random);
    this.#upkeep = new CatalogUpkeep(core, state);
    this.#seeding = new ConfigSeeding(core, state, bucket);
    this.#lifecycle = new CopyLifecycle(core, copies, queries, handover);
    this.handlers = {
      copyQuery: (turn, link, message) => queries.onQuery(turn, link, message),
      copyReport: (turn, link, message) => queries.onReport(turn, link, message),
    };
    this.inputs = {
      changeBucket: (turn, { request, change }) => this.#change(turn, request, change),
      vacate: () => {
        if (!core.isVacating) state.copyChanges++;
        core.isVacating = true;
      },
      salvaged: (turn) => this.#lifecycle.onRecovered(turn),
      flushed: (turn, { mark }) => {
        queries.onFlushed(turn, mark);
        handover.onFlushed(turn, mark);
        this.#replyUpTo(turn, mark);
      },
    };
    this.on = { copyChanged: (_turn, event) => queries.reset(event.bucket) };
  }

  #change(turn: Turn, request: number, change: BucketChange): void {
    try {
      const { statements, definition } = planChange(this.#core, turn.wall, change, this.#ids);
      if (change.do === 'delete' && change.dryRun) {
        turn.reply(request, { kind: 'bucketChanged', definition });
        return;
      }
      const error = this.#statements.add(turn, statements);
      if (error) throw error;
      if (change.do === 'create') this.#ids.advance();
      this.#upkeep.onChanged(definition);
      this.#flushing.push({ mark: turn.requestFlush(this.#core), request, definition });
    } catch (error) {
      rejectRequest(turn, request, error);
    }
  }

  #replyUpTo(turn: Turn, upTo: number): void {
    if (this.#flushing.length === 0) return;
    for (const { mark, request, definition } of this.#flushing) {
      if (mark <= upTo) turn.reply(request, { kind: 'bucketChanged', definition });
    }
    this.#flushing = this.#flushing.filter(({ mark }) => mark > upTo);
  }

  wake(turn: Turn): void {
    for (const statement of [
      ...this.#seeding.takeDueTtls(turn),
      ...this.#seeding.takeDue(turn),
      ...this.#upkeep.takeDue(turn),
    ]) {
      this.#statements.add(turn, [statement]);
    }
  }

  end(turn: Turn): void {
    this.#statements.loadChanges(turn);
    if (this.#catalogVersion !== this.#state.catalog.version) this.#logWarnings(turn);
    this.#lifecycle.end(turn);
    this.#upkeep.end(turn);
  }

  #logWarnings(turn: Turn): void {
    const state = this.#state;
    const warnings = new Set<string>();

    const names = new Set(state.catalog.list().map(({ name }) => name));
    for (const bucket of names) {
      const named = state.findBuckets(bucket);
      if (named.length < 2) continue;
      const { message, hint = '' } = createConflictError(bucket, named);
      warnings.add(hint);
      if (!this.#warnings.has(hint)) turn.log('warn', 'bucket-conflict', `${message}: ${hint}`, { bucket });
    }
    for (const [bucket, configured] of state.configured) {
      const message =
        describeConfigDifference(state, bucket, configured) ??
        describeTtlDifference(state.catalog, bucket, configured);
      if (!message) continue;
      warnings.add(message);
      if (!this.#warnings.has(message)) turn.log('warn', 'bucket-config-ignored', message, { bucket });
    }
    this.#warnings = warnings;
    this.#catalogVersion = state.catalog.version;
  }

  get isBusy(): boolean {
    return this.#lifecycle.isBusy;
  }

  nextWakeAt(now: number): number {
    return Math.min(this.#lifecycle.nextWakeAt(now), this.#seeding.nextWakeAt, this.#upkeep.nextWakeAt);
  }
}
