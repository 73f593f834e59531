import { RumeurError } from '../../model/base/errors.js';
import type { PeerId } from '../../model/base/ids.js';
import { STAMP_ZERO } from '../../model/timestamp.js';
import { type MemberRecord, NO_STATUS_STAMPS } from '../../protocol/member-records.js';
import { type ReplicaCore, findLink, resolvePeerId } from '../core/core.js';
import type { MemberTable } from './members.js';
import type { Turn } from '../core/turn.js';

/**
 * Evicts a peer from the cluster: no tombstone waits for it, and nobody lets it in until somebody adds it again.
 * @param target its peer id, or an address at which it was met
 * @throws RumeurError `NOT_FOUND`, `ARGUMENT_INVALID`
 */
export function evict(core: ReplicaCore, members: MemberTable, turn: Turn, target: string): MemberRecord {
  const peer = resolvePeerId(core, target);
  const record = peer && (members.get(peer) ?? createEmptyRecord(core, peer));
  if (!record) {
    const hint = 'only who was met can be evicted; to forget an address, remove it without evicting';
    throw new RumeurError('NOT_FOUND', `no peer was ever met as '${target}'`, { hint });
  }
  if (peer === core.self.peer) {
    const hint = 'stop it and evict it at another one';
    throw new RumeurError('ARGUMENT_INVALID', 'a peer cannot evict itself', { hint });
  }
  return members.setBanStamp(turn, record, 'barredAt');
}

/** A peer without a durable store announces nothing, and yet may be evicted. */
function createEmptyRecord(core: ReplicaCore, peer: PeerId): MemberRecord | undefined {
  const known = [...core.addresses.active()].find(({ record }) => record.id === peer)?.record;
  const hello = findLink(core, peer)?.hello;
  if (!known && !hello) return undefined;
  return {
    peer,
    name: hello?.name ?? known?.name ?? '',
    url: hello?.url ?? known?.url ?? null,
    number: STAMP_ZERO,
    origins: [],
    vectors: [],
    ...NO_STATUS_STAMPS,
  };
}
