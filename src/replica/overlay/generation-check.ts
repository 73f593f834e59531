import { equalBytes } from '../../model/base/bytes.js';
import { isSystemBucket } from '../../model/base/ids.js';
import { VersionVector } from '../../model/vector/version-vector.js';
import type { Generation } from '../../protocol/generation.js';
import type { Link } from '../../protocol/link-state.js';
import type { Hello } from '../../protocol/messages.js';
import type { ReplicaCore } from '../core/replica-core.js';
import type { Turn } from '../core/turn.js';
import { isRestricted } from '../core/member-links.js';

/* Refuses links between different generations. See "Generations" in docs/internals/replication.md. */

/** A refused peer is reported for this long after its last handshake, plus the longest dial backoff. */
const REPORT_MS = 30_000;
const MAX_REFUSED_PEERS = 16;

export const hasData = ({ buckets }: ReplicaCore): boolean =>
  [...buckets.values()].some(({ name, vector }) => !isSystemBucket(name) && vector.size > 0);

export const reportsData = ({ buckets }: Hello): boolean =>
  buckets.some(
    ({ bucket, vectorHash }) =>
      !isSystemBucket(bucket) && !equalBytes(vectorHash, new VersionVector().hash()),
  );

/** Whether this peer is in no cluster yet: it has no writes of other peers, and no neighbour with data. */
export const isUnjoined = ({ generation, isRecovered, buckets, links, writerId }: ReplicaCore): boolean =>
  !generation &&
  isRecovered &&
  [...buckets.values()].every(
    ({ name, vector }) => isSystemBucket(name) || vector.size === Math.min(1, vector.get(writerId).length),
  ) &&
  [...links.values()].every(({ hello, closing }) => !hello || closing || !reportsData(hello));

/**
 * Returns the `emptyAt` field of a `hello`. A new peer may write before its first handshake. It can still
 * join a generation if it started empty after the backup was taken, because it has no data of the old cluster.
 */
export const findEmptyAt = (core: ReplicaCore): number | undefined =>
  hasData(core) && isUnjoined(core) ? (core.emptyAt ?? undefined) : undefined;

/**
 * Compares the generation in a `hello` with the local one, and adopts it if this peer is new. A remote peer
 * that claims to be new is accepted, because it makes this check too before it sends any data.
 * @returns the reason to refuse the link, if there is one
 */
export function checkGeneration(core: ReplicaCore, turn: Turn, link: Link, hello: Hello): string | undefined {
  const { generation, peer, name, url } = hello;
  const dialled = link.url ?? url;
  core.refusedPeers = core.refusedPeers.filter(
    (other) => other.id !== peer && (other.url === null || (other.url !== dialled && other.url !== url)),
  );
  // A peer with the role `member` could otherwise separate a new admin from its cluster.
  const isCredible = !isRestricted(core, link) || core.options.trustStore?.state.isRestricted === true;
  if (
    generation &&
    isCredible &&
    isUnjoined(core) &&
    (!hasData(core) || (core.emptyAt ?? 0) > generation.createdAt)
  ) {
    adopt(core, turn, link, generation);
  }
  if (generation?.id === core.generation?.id) return undefined;
  const mayAdopt = !reportsData(hello) || (hello.emptyAt ?? 0) > (core.generation?.createdAt ?? 0);
  if (!generation && mayAdopt) return undefined;
  const reason =
    `${name} ${describeData(generation)}, but ${core.options.name} ${describeData(core.generation)}; ` +
    'stop the peer with the unwanted data, and empty its data directory';
  const until = turn.now + REPORT_MS + core.options.dialBackoffMs[1];
  core.refusedPeers = [...core.refusedPeers, { id: peer, name, url: dialled, reason, until }].slice(
    -MAX_REFUSED_PEERS,
  );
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
    // The code `DUPLICATE` makes the remote peer redial immediately.
    link.goodbye = 'DUPLICATE';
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
