/*
 * A peer of release 0.1.0 would mishandle the features that came with protocol 19, so the other peers refuse them
 * until it is upgraded or evicted. A neighbour states its protocol in its `hello`, and any other member in its
 * stored record. A peer that is neither a member nor a neighbour is unknown here.
 */
import { RumeurError } from '../../model/base/errors.ts';
import type { PeerId } from '../../model/base/ids.ts';
import { PROTOCOL_MAX } from '../../protocol/limits.ts';
import { isLongKey } from '../../protocol/protocol-18-limits.ts';
import { findLink, type ReplicaCore } from './replica-core.ts';

export interface OutdatedPeer {
  readonly id: PeerId;
  readonly name: string;
}

/** Returns a neighbour or a member that lacks the newest protocol. It is cheap enough for the path of a write. */
export function findOutdatedPeer(core: ReplicaCore): OutdatedPeer | undefined {
  for (const { hello, closing } of core.links.values()) {
    if (!hello || closing) continue;
    if (hello.protocol[1] < PROTOCOL_MAX) return { id: hello.peer, name: hello.name };
  }
  for (const { peer, name } of core.members.listOutdated()) {
    // A member that has just been upgraded links before it announces itself.
    if (peer !== core.self.peer && !findLink(core, peer)) return { id: peer, name };
  }
  return undefined;
}

/**
 * Call it before the feature changes anything.
 * @param feature a noun phrase, such as `the policy 'record'`
 * @throws RumeurError `INVALID_STATE` while a peer of the cluster lacks the newest protocol
 */
export function requireUpgradedCluster(core: ReplicaCore, feature: string): void {
  const error = findUpgradeError(core, feature);
  if (error) throw error;
}

/** Returns the error of `requireUpgradedCluster`. @param feature `undefined` if the caller uses no new feature */
export function findUpgradeError(core: ReplicaCore, feature: string | undefined): RumeurError | undefined {
  if (feature === undefined) return undefined;
  const peer = findOutdatedPeer(core);
  if (!peer) return undefined;
  const message = `${feature} needs Rumeur 0.2 on every peer, but '${peer.name}' was last seen with 0.1`;
  return new RumeurError('INVALID_STATE', message, {
    hint: `upgrade that peer, and let it connect. If it is gone for good, evict it with \`rumeur <config> removePeer --evict -- ${peer.id}\``,
    details: { feature, peer },
  });
}

/** Whether this peer could send something that a peer with protocol 18 would reject or misread. */
export function storesNewerData({ view, buckets }: ReplicaCore): boolean {
  if (view.hasNewerKeys) return true;
  return buckets.values().some(({ removals }) => removals.after(0).some(({ key }) => isLongKey(key)));
}
