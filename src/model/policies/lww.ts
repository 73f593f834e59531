import {
  isRenewal,
  supersedesByPrecedence,
  toVersionRef,
  getVersion,
  type Version,
} from '../renewals-and-invalidations.ts';
import { RumeurError } from '../base/errors.ts';
import type { Cell } from '../cell.ts';
import { isSameDot } from '../vector/dot.ts';
import { compareEntries, compareWrites, type Entry } from '../entry.ts';
import { buildMeta, type EntryMeta, type Owner } from '../entry-metadata.ts';
import {
  createRecreationError,
  EPHEMERAL_EXPIRY,
  getVersionToInvalidate,
  isDeletable,
  rankRecreation,
} from '../ephemeral-keys.ts';
import { applyPatch } from '../patch.ts';
import { stampToText } from '../timestamp.ts';
import { hasValue } from '../ttl.ts';
import type { InvalidateOp, PatchOp, PutOp, TouchOp } from '../write-op.ts';
import {
  BASIC_CAPABILITIES,
  type WriteContent,
  type Policy,
  type WriterState,
  asPut,
  rejectContext,
} from './policy.ts';
import { createAdmit } from './causal-merge.ts';

const admitByPrecedence = createAdmit(supersedesByPrecedence);

/**
 * A last-writer-wins register CRDT. Readers see the newest set or delete, with any TTL renewals and
 * invalidations applied (see `renewals-and-invalidations.ts`).
 */
export const lww: Policy = {
  ...BASIC_CAPABILITIES,
  name: 'lww',
  features: new Set(['metadata', 'ephemeral', 'patches']),
  hasBlindWrites: true,
  canExpire: true,
  hasAmendments: true,
  superseder: 'newer',

  admit(cell, next) {
    const latest = cell.at(-1);
    if (!latest) return [next];
    // The common case: the newest set or delete replaces every stored entry.
    const isNewest = compareEntries(next, latest) > 0;
    if (isNewest && next.meta?.amends === undefined) return [next];
    return admitByPrecedence(cell, next);
  },

  prepare(cell, op, writer) {
    // Other peers may still hold a tombstone that the local peer has garbage-collected. The new write needs a
    // later timestamp than that tombstone, or the tombstone would win over it on those peers.
    const above = cell.at(-1)?.stamp ?? writer.droppedUpTo;
    if ('touch' in op || 'invalidates' in op) {
      const amendment = 'touch' in op ? prepareRenewal(cell, op) : prepareInvalidation(cell, op);
      return amendment && { ...amendment, above };
    }
    if ('patch' in op) return { ...patchEntry(op, cell[0] as Entry), above };
    const put = asPut(op);
    rejectContext(put);
    // A delete leaves a tombstone even if the key is absent, because an older write may still be in transit.
    // With `ifVersion: null`, the caller only checks that the key has no value.
    const isCheck = put.value === null && put.ifVersion === null;
    if (isCheck && !cell.some(isDeletable)) return undefined;
    const meta = put.recreates
      ? buildRecreationMeta(cell, put, put.recreates, writer)
      : buildValueMeta(put, put.owner);
    return meta ? { value: put.value, above, meta } : { value: put.value, above };
  },

  erase(cell, selected) {
    // The first entry has the greatest version, so its invalidation also supersedes the others.
    const current = selected[0] as Entry;
    const amendment = prepareInvalidation(cell, {
      key: current.key,
      invalidates: getVersionToInvalidate(current),
    });
    return amendment && { ...amendment, above: (cell.at(-1) as Entry).stamp };
  },

  rewrite: rewriteUnderNewWriterId,
};

/**
 * Returns the value of `current` with the changes of `op`, and with its TTL and tags.
 * @throws RumeurError `INVALID_STATE` for an ephemeral value; the errors of `applyPatch`
 */
export function patchEntry(op: PatchOp, { value, meta }: Entry): Pick<WriteContent, 'value' | 'meta'> {
  // The owner releases and recreates the version that it wrote, so a new version would outlive it.
  if (meta?.owner) {
    throw new RumeurError('INVALID_STATE', `cannot patch '${op.key}': the key is ephemeral`, {
      hint: 'set the whole value again, with the option "ephemeral"',
    });
  }
  return { value: applyPatch(op, value as string), meta: buildMeta(meta?.expiresAt, meta?.tags) };
}

interface ValueOptions {
  readonly expiresAt?: number | undefined;
  readonly tags?: readonly string[] | undefined;
}

function buildValueMeta({ expiresAt, tags }: ValueOptions, owner: Owner | undefined): EntryMeta | undefined {
  if (!owner) return buildMeta(expiresAt, tags);
  return { ...buildMeta(expiresAt ?? EPHEMERAL_EXPIRY, tags), owner };
}

function buildRecreationMeta(cell: Cell, put: PutOp, recreates: Version, writer: WriterState): EntryMeta {
  const { lastWrite = recreates } = put;
  const mayBeCollected = writer.vector.covers(lastWrite) || lastWrite.stamp <= writer.droppedUpTo;
  const version = rankRecreation(cell, recreates, mayBeCollected);
  if (!version) {
    throw createRecreationError(put.key, 'it was replaced, deleted, or released over an hour ago');
  }
  return {
    ...buildValueMeta(put, put.owner),
    amends: toVersionRef(version),
    follows: toVersionRef(lastWrite),
  };
}

function prepareRenewal([current]: Cell, { expiresAt, ttlStamp }: TouchOp): WriteContent | undefined {
  if (!current || !hasValue(current)) return undefined;
  const { tags, owner, follows } = current.meta ?? {};
  const amends = toVersionRef(getVersion(current));
  const isPatched = follows !== undefined && !owner;
  const meta = {
    ...buildValueMeta({ expiresAt, tags }, owner),
    amends,
    ...(isPatched && { follows }),
    ...(ttlStamp !== undefined && { ttlStamp: stampToText(ttlStamp) }),
  };
  // The version of a patch is in no version vector, so readers would wait for its batch in vain.
  const renewsBatch = !isPatched && (current.batch !== undefined || current.meta?.renewsBatch);
  return { value: current.value, meta: renewsBatch ? { ...meta, renewsBatch } : meta };
}

function needsInvalidation(cell: Cell, version: InvalidateOp['invalidates']): boolean {
  let isSuperseded = false;
  for (const entry of cell) {
    const order = compareWrites(getVersion(entry), version);
    const isSameVersion = order === 0;
    // A stored renewal of the version must be removed, even if the version is superseded.
    if (isSameVersion && isRenewal(entry)) return true;
    const isNewer = order > 0;
    const isAlreadyInvalidated = isSameVersion && !hasValue(entry);
    if (isNewer || isAlreadyInvalidated) isSuperseded = true;
  }
  return !isSuperseded;
}

function prepareInvalidation(cell: Cell, { invalidates, owner }: InvalidateOp): WriteContent | undefined {
  if (!needsInvalidation(cell, invalidates)) return undefined;
  const amends = toVersionRef(invalidates);
  if (!owner) return { value: null, meta: { amends } };
  // A release keeps the tags, so that an invalidation by tag still prevents the recreation.
  const tags = cell[0]?.meta?.tags;
  return { value: null, meta: { ...buildMeta(undefined, tags), amends, owner } };
}

/**
 * Rewrites an entry under a new writer id, after the store has detected that its old writer id was reused.
 *
 * A TTL renewal becomes an ordinary write if the version that it renews was also written under the reused id.
 * On other peers, that version identifies a different write, so the renewal holds the only copy of the value.
 */
function rewriteUnderNewWriterId(
  entry: Entry,
  { firstSeq }: WriterState,
  cell: Cell = [entry],
): WriteContent {
  const { value, stamp: above, meta } = entry;
  const version = getVersion(entry);
  const isOwnVersion = version.writerId === entry.writerId && version.seq >= firstSeq;
  const [winner] = cell;
  const isWinner = winner !== undefined && isSameDot(winner, entry);
  if (isRenewal(entry) && isOwnVersion && isWinner) {
    return { value, above, meta: buildValueMeta(meta ?? {}, meta?.owner) };
  }
  return { value, above, ...(meta && { meta }) };
}
