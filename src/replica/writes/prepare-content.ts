import type { Cell } from '../../model/cell.ts';
import { buildMeta } from '../../model/entry-metadata.ts';
import { prepareErasure } from '../../model/erasure/prepare-erasure.ts';
import { isRuleKey } from '../../model/idempotency-record-keys.ts';
import type { Policy, WriteContent, WriterState } from '../../model/policies/policy.ts';
import type { LocalOp } from '../../model/write-op.ts';
import type { ReplicaCore } from '../core/replica-core.ts';

/** Like `Policy.prepare`, but also accepts an erasure and the entry of its rule. */
export function prepareContent(
  policy: Policy,
  { cell, visible }: { readonly cell: Cell; readonly visible: Cell },
  op: LocalOp,
  writer: WriterState,
): WriteContent | undefined {
  if (!('value' in op)) return policy.prepare(cell, op, writer, visible);
  if (op.erases) return prepareErasure(policy, cell, op.erases, writer);
  if (isRuleKey(op.key)) return { value: op.value, meta: buildMeta(op.expiresAt) };
  return policy.prepare(cell, op, writer, visible);
}

/** Whether another peer may be running without a path to this one. */
export function isCutOff(core: ReplicaCore): boolean {
  const { links, members, addresses } = core;
  const isLinked = links.values().some(({ hello, closing }) => hello && !closing);
  if (!isLinked) return members.hasOthers || addresses.expectsOthers;
  return members.hasDown;
}
