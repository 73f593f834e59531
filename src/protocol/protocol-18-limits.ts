/*
 * A peer with protocol 18 has lower limits, and closes a link that exceeds them. While such a peer is in the
 * cluster, the others refuse those writes. Once a peer stores one, it refuses the link instead.
 */
import { Buffer } from 'node:buffer';
import { MAX_SHORT_KEY_BYTES } from '../model/base/ids.ts';
import type { LeaderCommand } from '../model/consensus/leader-command-types.ts';
import { LAYERS_KEY } from '../model/consensus/set-layers.ts';
import { MAX_UTF8_EXPANSION } from './codec/encoding-bounds.ts';

const MAX_OLD_ITEMS = 1000;
const MAX_OLD_TAGS = 16;
const MAX_OLD_LEADER_VALUE_BYTES = 2 ** 20;

const LONG_KEY = 'a key or set member above 1 KiB';
const LONG_LIST = 'a write of more than 1,000 items';

/** A short text is not measured. */
const exceeds = (text: string, maxBytes: number): boolean =>
  MAX_UTF8_EXPANSION * text.length > maxBytes && Buffer.byteLength(text) > maxBytes;

export const isLongKey = (key: string): boolean => exceeds(key, MAX_SHORT_KEY_BYTES);

/** Whether a store with this key needs protocol 19. */
export const isNewerKey = (key: string): boolean => key === LAYERS_KEY || isLongKey(key);

interface KeyedItem {
  readonly key: string;
  readonly idempotencyKey?: string | undefined;
}

/** Names what protocol 18 cannot carry of a write to a gossip bucket, if anything. */
export function findExcessOfWrite(ops: readonly KeyedItem[]): string | undefined {
  if (ops.some(({ key }) => isLongKey(key))) return LONG_KEY;
  // Such a peer would ignore the idempotency record, and execute a retry again.
  const hasLongRecord = ops.length > MAX_OLD_ITEMS && ops[0]?.idempotencyKey !== undefined;
  return hasLongRecord ? LONG_LIST : undefined;
}

/** Like `findExcessOfWrite`, for a command to a leader. */
export function findExcessOfCommand(command: LeaderCommand): string | undefined {
  if (!('ops' in command)) return undefined;
  if ('checks' in command && command.checks.some(({ key }) => isLongKey(key))) return LONG_KEY;
  if (command.ops.length > MAX_OLD_ITEMS) return LONG_LIST;
  // The placeholder of a load has its lease beside the tags of the value.
  const maxTags = command.do === 'write' ? MAX_OLD_TAGS + 1 : MAX_OLD_TAGS;
  for (const op of command.ops) {
    if (isLongKey(op.key)) return LONG_KEY;
    if ('members' in op && op.members.length > MAX_OLD_ITEMS) return LONG_LIST;
    if ('members' in op && op.members.some(isLongKey)) return LONG_KEY;
    if (!('value' in op)) continue;
    if ((op.tags?.length ?? 0) > maxTags) return 'a value with more than 16 tags in a leader bucket';
    if (exceeds(op.value ?? '', MAX_OLD_LEADER_VALUE_BYTES)) return 'a value above 1 MiB in a leader bucket';
  }
  return undefined;
}
