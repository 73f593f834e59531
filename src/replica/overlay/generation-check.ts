import { equalBytes } from '../../model/base/bytes.js';
import { isSystemBucket } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Generation } from '../../protocol/generation.js';
import type { Link } from '../../protocol/link-state.js';
import type { Hello } from '../../protocol/messages.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';

/* Refuses links between different generations. See "Generations" in docs/internals/replication.md. */

/** A refused peer is reported for this long after its last handshake, plus the longest dial backoff. */
const REPORT_MS = 30_000;
const MAX_REFUSED_PEERS = 16;

export const hasData = ({ buckets }: ReplicaCore): boolean =>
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

/**
 * Returns the `emptyAt` field of a `hello`. A new peer may write before its first handshake. It can still
 * join a generation if it started empty after the backup was taken, because it has no data of the old cluster.
 */
export function findEmptyAt(core: ReplicaCore): number | undefined {
  const hasOnlyOwnWrites = hasData(core) && isUnjoined(core);
  if (!hasOnlyOwnWrites) return undefined;
  return core.emptyAt ?? undefined;
}

/** Whether this peer may join the generation of another peer. */
function mayAdopt(core: ReplicaCore, generation: Generation): boolean {
  if (!isUnjoined(core)) return false;
  return !hasData(core) || wasEmptyAfter(core.emptyAt, generation.createdAt);
}

/** Whether the remote peer is new, and will therefore join the local generation. */
function willRemoteAdopt({ generation }: ReplicaCore, hello: Hello): boolean {
  if (!generation || hello.generation) return false;
  return !reportsData(hello) || wasEmptyAfter(hello.emptyAt, generation.createdAt);
}

const wasEmptyAfter = (emptyAt: number | null | undefined, time: number): boolean =>
  typeof emptyAt === 'number' && emptyAt > time;

/**
 * Compares the generation in a `hello` with the local one, and adopts it if this peer is new. A remote peer
 * that claims to be new is accepted, because it makes this check too before it sends any data.
 * @returns the reason to refuse the link, if there is one
 */
export function checkGeneration(core: ReplicaCore, turn: Turn, link: Link, hello: Hello): string | undefined {
  const { generation, peer, name, url } = hello;
  const dialled = link.url ?? url;
  // This handshake replaces any earlier refusal of the same peer, which may have restarted with a new id.
  core.refusedPeers = core.refusedPeers.filter((refused) => {
    if (refused.id === peer || refused.url === link.url) return false;
    return url === null || refused.url !== url || refused.name !== name;
  });
  if (generation && mayAdopt(core, generation)) adopt(core, turn, link, generation);
  if (generation?.id === core.generation?.id) return undefined;
  if (willRemoteAdopt(core, hello)) return undefined;
  const reason =
    `${name} ${describeData(generation)}, but ${core.options.name} ${describeData(core.generation)}; ` +
    'stop the peer with the unwanted data, and empty its data directory';
  const [, maxBackoffMs] = core.options.dialBackoffMs;
  const refused = { id: peer, name, url: dialled, reason, until: turn.now + REPORT_MS + maxBackoffMs };
  core.refusedPeers = [...core.refusedPeers, refused].slice(-MAX_REFUSED_PEERS);
  return reason;
}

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

/** Stops reporting the peers that no longer try to connect. Returns when to call it again. */
export function expireRefusedPeers(core: ReplicaCore, now: number): number {
  core.refusedPeers = core.refusedPeers.filter(({ until }) => until > now);
  return core.refusedPeers[0]?.until ?? Infinity;
}
