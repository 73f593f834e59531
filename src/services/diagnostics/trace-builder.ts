import type { BucketName } from '../../model/base/ids.js';
import { dotFromText } from '../../model/vector/dot.js';
import type { TracedWrite } from '../../protocol/messages.js';
import type { Heard } from './peer-response.js';
import type { WriteArrival } from './report.js';
import type { Propagation, Trace, TracedArrival, WriteId } from '../../contract/types/diagnostics.js';

/** The way of one write, pieced together from what each peer remembers of it. */
export class Trail {
  readonly name: WriteId;
  readonly traced: TracedWrite;
  /** All that answer and have the bucket have the write, and were asked how it came. */
  isComplete = false;
  #key: string | undefined;
  /** By holder, with times by our clock; `null`: it has not told. */
  readonly #sightings = new Map<string, WriteArrival | null>();

  constructor({ bucket, version }: WriteId) {
    this.name = { bucket, version };
    this.traced = { bucket: bucket as BucketName, ...dotFromText(version) };
  }

  /** @param place of this write among those that were sought; below 0 if it was not */
  follow(heard: readonly Heard[], place: number): void {
    this.isComplete = place >= 0;
    for (const peer of heard) {
      const has = peer.vectors.get(this.name.bucket)?.covers(this.traced);
      if (has === true) this.saw(peer, peer.arrivals[place] ?? null);
      else if (has === false) this.isComplete = false;
    }
  }

  /** The first word counts: a peer forgets. */
  saw({ id, lead }: Heard, sighting: WriteArrival | null): void {
    this.#key ??= sighting?.key;
    if (!this.#sightings.get(id))
      this.#sightings.set(id, sighting && { ...sighting, at: sighting.at - lead });
  }

  get trace(): Trace {
    const arrivals = this.#arrivals();
    return { ...this.#reachOf(arrivals), arrivals };
  }

  get reach(): Propagation {
    return this.#reachOf(this.#arrivals());
  }

  #reachOf(arrivals: readonly TracedArrival[]): Propagation {
    const by = arrivals.find(({ via }) => via === 'written')?.peer ?? null;
    return {
      ...this.name,
      key: this.#key ?? null,
      by,
      replicas: arrivals.length,
      ms: arrivals.at(-1)?.ms ?? null,
    };
  }

  #arrivals(): TracedArrival[] {
    const writtenAt = [...this.#sightings.values()].find((one) => one && !one.from)?.at;
    const found = new Map<string, TracedArrival>();
    const arrivalAt = (peer: string): TracedArrival => {
      const unknown = { peer, from: null, via: null, hops: null, ms: null };
      const sighting = this.#sightings.get(peer);
      if (!sighting || found.has(peer)) return found.get(peer) ?? unknown;
      // A peer that has lost a write may have it back from its own child.
      found.set(peer, unknown);
      const parent = sighting.from && arrivalAt(sighting.from.peer);
      const arrival: TracedArrival = {
        peer,
        from: parent?.peer ?? null,
        via: sighting.from?.via ?? 'written',
        hops: !parent ? 0 : parent.hops === null ? null : parent.hops + 1,
        // Whatever the clocks say, nobody had it before who brought it.
        ms: writtenAt === undefined ? null : Math.max(sighting.at - writtenAt, parent?.ms ?? 0),
      };
      found.set(peer, arrival);
      return arrival;
    };
    return [...this.#sightings.keys()]
      .map(arrivalAt)
      .sort((a, b) => (a.ms ?? Infinity) - (b.ms ?? Infinity) || (a.hops ?? 0) - (b.hops ?? 0));
  }
}
