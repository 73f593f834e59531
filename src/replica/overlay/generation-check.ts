import { equalBytes } from '../../model/base/bytes.ts';
import { isSystemBucket } from '../../model/base/ids.ts';
import { VersionVector } from '../../model/vector/version-vector.ts';
import type { Generation } from '../../protocol/generation.ts';
import type { Link } from '../../protocol/link-state.ts';
import type { Hello } from '../../protocol/messages.ts';
import type { ReplicaCore } from '../core/replica-core.ts';
import type { Turn } from '../core/turn.ts';

const hasData = ({ buckets }: ReplicaCore): boolean =>
  [...buckets.values()].some(({ name, vector }) => !isSystemBucket(name) && vector.size > 0);

export function reportsData({ buckets }: Hello): boolean {
  const emptyHash = new VersionVector().hash();
  return buckets.some(
    ({ bucket, vectorHash }) => !isSystemBucket(bucket) && !equalBytes(vectorHash, emptyHash),
  );
}

/** Whether this peer is in no cluster yet: it has no writes of other peers, and no neighbour with data. */
export function isUnjoined({ generation, isRecovered, buckets, links, writerId }: ReplicaCore): boolean {
  if (generation || !isRecovered) return false;
  for (const { name, vector } of buckets.values()) {
    if (isSystemBucket(name)) continue;
    const hasOwnWrites = vector.get(writerId).length > 0;
    const otherWriters = hasOwnWrites ? vector.size - 1 : vector.size;
    if (otherWriters > 0) return false;
  }
  for (const { hello, closing } of links.values()) {
    if (hello && !closing && reportsData(hello)) return false;
  }
  return true;
}

/** Refuses links between different generations. See "Generations" in docs/internals/replication.md. */
export class GenerationCheck {
  readonly #core: ReplicaCore;
  /** When this peer started, in milliseconds since 1970, or `null` if its store had data at that time. */
  emptyAt: number | null | undefined;

  constructor(core: ReplicaCore) {
    this.#core = core;
  }

  /** Call it before the first input is handled. Later calls do nothing. */
  recordStart(turn: Turn): void {
    if (this.emptyAt === undefined) this.emptyAt = hasData(this.#core) ? null : turn.wall;
  }

  /**
   * Returns the `emptyAt` field of a `hello`. A new peer may write before its first handshake. It can still
   * join a generation if it started empty after the backup was taken, because it has no data of the old cluster.
   */
  findEmptyAt(): number | undefined {
    const hasOnlyOwnWrites = hasData(this.#core) && isUnjoined(this.#core);
    if (!hasOnlyOwnWrites) return undefined;
    return this.emptyAt ?? undefined;
  }

  /** Whether this peer may join the generation of another peer. */
  #mayAdopt(generation: Generation): boolean {
    if (!isUnjoined(this.#core)) return false;
    return !hasData(this.#core) || wasEmptyAfter(this.emptyAt, generation.createdAt);
  }

  /**
   * Compares the generation in a `hello` with the local one, and adopts it if this peer is new. A remote peer
   * that claims to be new is accepted, because it makes this check too before it sends any data.
   * @returns the reason to refuse the link, if there is one
   */
  check(turn: Turn, link: Link, hello: Hello): string | undefined {
    const core = this.#core;
    const { generation, name } = hello;
    if (generation && this.#mayAdopt(generation)) adopt(core, turn, link, generation);
    if (generation?.id === core.generation?.id) return undefined;
    if (willRemoteAdopt(core, hello)) return undefined;
    return (
      `${name} ${describeData(generation)}, but ${core.options.name} ${describeData(core.generation)}; ` +
      'stop the peer with the unwanted data, and empty its data directory'
    );
  }
}

/** Whether the remote peer is new, and will therefore join the local generation. */
function willRemoteAdopt({ generation }: ReplicaCore, hello: Hello): boolean {
  if (!generation || hello.generation) return false;
  return !reportsData(hello) || wasEmptyAfter(hello.emptyAt, generation.createdAt);
}

const wasEmptyAfter = (emptyAt: number | null | undefined, time: number): boolean =>
  typeof emptyAt === 'number' && emptyAt > time;

const describeData = (generation: Generation | undefined): string =>
  generation ? `was rebuilt from backup ${generation.id}` : 'has data from before the rebuild';

/** Closes all other links, because their peers assume that this peer has no generation. */
function adopt(core: ReplicaCore, turn: Turn, from: Link, generation: Generation): void {
  core.generation = generation;
  turn.log('info', 'generation-adopted', `joined a cluster that ${describeData(generation)}`);
  for (const link of core.links.values()) {
    if (link === from || link.closing) continue;
    link.goodbye = 'RECONNECT';
    turn.send(link, {
      type: 'goodbye',
      code: link.goodbye,
      reason: 'this peer has joined a rebuilt cluster',
    });
    turn.close(link, 'joined a rebuilt cluster');
  }
}
