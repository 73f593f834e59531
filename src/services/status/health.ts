import type { RumeurError } from '../../model/base/errors.js';
import { MEMORY_EFFECTS, MEMORY_HINT } from '../../model/memory-state.js';
import type { Core } from '../../replica/core/core.js';
import { lacking } from '../../replica/sync/remote-vectors.js';
import type { Link } from '../../protocol/link.js';
import type { Health } from '../../contract/types/health.js';

/** Who comes up waits so long for the others at most, before it counts as ready without them, milliseconds. */
const SYNC_WITHIN_MS = 10_000;
/** A peer gets over a mistake by itself; after so long it has not, milliseconds. */
const BROKEN_FOR_MS = 60_000;

/** What is known of the present life of the peer. */
export interface Signs {
  readonly core: Core;
  readonly links: readonly Link[];
  /** Why nothing can be written, and since when, milliseconds since 1970. */
  readonly failure: { readonly code: string; readonly since: number } | undefined;
  /** Whether it knows the leader of each bucket that has one. */
  readonly hasLeaders: boolean;
  /** Why nothing can be read. */
  readonly over: RumeurError | undefined;
  /** Milliseconds since 1970. */
  readonly now: number;
}

/** Tells whether a peer lives and may be sent traffic. It looks when it is asked. */
export class Doctor {
  readonly #startedAt: number;
  #hasSynced = false;

  /** @param startedAt milliseconds since 1970 */
  constructor(startedAt: number) {
    this.#startedAt = startedAt;
  }

  examine({ core, links, failure, over, hasLeaders, now }: Signs): Omit<Health, 'writes'> {
    const isBroken = failure?.code === 'INTERNAL' && now - failure.since > BROKEN_FOR_MS;
    this.#hasSynced ||= now - this.#startedAt >= SYNC_WITHIN_MS || (hasLeaders && hasAll(core, links));
    const awaited = hasLeaders ? 'it is still fetching what the others have' : 'it knows of no leader yet';
    const isStale = core.memory === 'critical' && lacksWrites(core, links);
    return {
      life: isBroken ? 'the peer does not get over a mistake by itself' : undefined,
      store:
        over?.message ?? (core.isWhole ? undefined : 'what it had before it was damaged is being put back'),
      sync: isStale ? `${MEMORY_EFFECTS.critical}: ${MEMORY_HINT}` : this.#hasSynced ? undefined : awaited,
    };
  }
}

const lacksWrites = ({ buckets }: Core, links: readonly Link[]): boolean =>
  links.some((link) => [...buckets.values()].some((bucket) => lacking(link, bucket).size > 0));

/** Whether nothing is left to fetch from whoever is there. One that is away makes nobody wait, unless there is nobody else. */
function hasAll(core: Core, links: readonly Link[]): boolean {
  const compared = links.filter((link) =>
    [...core.buckets.values()].every(
      (bucket) =>
        link.refused.has(bucket.name) || (link.told.has(bucket.name) && lacking(link, bucket).size === 0),
    ),
  );
  if (compared.length > 0) return compared.length === links.length;
  return links.length === 0 && core.addresses.active()[Symbol.iterator]().next().done === true;
}
