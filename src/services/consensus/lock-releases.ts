/**
 * Lets the next holder of a lock see what the last one wrote. A write waits only for near holders, so a release
 * first waits until the far ones can read the recent writes too: those of the peer that receives the release, and
 * those of the caller's session. A leader bucket needs no such wait, because its reads ask the leader.
 *
 * The wait never fails a release. A holder that it skips as late delays its reads instead.
 */
import { getBucket, type Options, pickOptions } from '../../contract/shared-options.ts';
import type { BucketName } from '../../model/base/ids.ts';
import type { SessionRow } from '../../model/base/session-token.ts';
import { toUserName } from '../../model/placement/stored-names.ts';
import { waitAtMost } from '../../plumbing/async/abort.ts';
import type { Caller, FullCaller, Operation } from '../define-operation.ts';
import { callHolder, definePeerOperation } from '../placement/peer-operation.ts';
import { MAX_TRANSIT_MS } from './recent-writes.ts';

/** The time for reaching a holder, and for its wait for the writes of the session. */
const MAX_HOLDER_WAIT_MS = 1_000;
/** It also covers the second for which that holder waits for the others. */
const MAX_RELEASE_WAIT_MS = 2_000;

export const CONFIRM_WRITES = definePeerOperation({
  name: 'confirmWrites',
  options: pickOptions('bucket', 'timeoutMs'),
  access: 'read',
  uses: ['engine', 'recentWrites', 'sessions'],
  handler: async (caller, _args, options) => {
    const bucket = getBucket(options) as BucketName;
    const rows = listSessionWrites(caller, options).filter((row) => row.bucket === bucket);
    await caller.services.recentWrites.confirm(bucket, rows);
    return { value: null };
  },
});

const getHolderId = (options: Options): unknown => Reflect.get(options, 'id');

/** Makes `unlock` wait at the peer that receives it, which may not hold the bucket of the lock. */
export function withConfirmedWrites(unlock: Operation): Operation {
  const run: Operation['run'] = (caller, args, options) => {
    const confirmed = confirmWrites(caller as FullCaller, options);
    if (!confirmed) return unlock.run(caller, args, options);
    const id = getHolderId(options);
    const waiting = (caller as FullCaller).services.consensus.waitingReleases;
    const reply = confirmed.then(() => unlock.run(caller, args, options));
    const settled = Promise.allSettled([waiting.get(id), reply]).then(() => {
      if (waiting.get(id) === settled) waiting.delete(id);
    });
    waiting.set(id, settled);
    return reply;
  };
  return { ...unlock, run };
}

/** Keeps `lock` from overtaking a waiting release of its holder, which would then release the new lock. */
export function afterRelease(lock: Operation): Operation {
  const run: Operation['run'] = (caller, args, options) => {
    const released = (caller as FullCaller).services.consensus.waitingReleases.get(getHolderId(options));
    return released ? released.then(() => lock.run(caller, args, options)) : lock.run(caller, args, options);
  };
  return { ...lock, run };
}

/** Returns `undefined` if there is nothing to wait for. The promise never rejects. */
function confirmWrites(caller: FullCaller, options: Options): Promise<unknown> | undefined {
  const { engine, placement, recentWrites, sessions } = caller.services;
  if (engine.inspector.linkCount === 0) return undefined;
  const ofSession = listSessionWrites(caller, options).map(({ bucket }) => bucket as BucketName);
  const isGossipBucket = (stored: BucketName): boolean =>
    placement
      .find(toUserName(stored))
      .some(({ policy, storedNames }) => !policy.usesConsensus && storedNames.includes(stored));
  const buckets = [...new Set([...recentWrites.listBuckets(), ...ofSession])].filter(isGossipBucket);
  if (buckets.length === 0) return undefined;
  const calls = buckets.map(async (bucket) => {
    const explicit = options.session && sessions.narrow(options, bucket).session;
    const session = explicit ?? caller.session?.getRequest(bucket).text;
    const holderOptions = { bucket, timeoutMs: MAX_HOLDER_WAIT_MS, ...(session && { session }) };
    return callHolder(CONFIRM_WRITES, caller, [], holderOptions);
  });
  return waitAtMost(Promise.allSettled(calls), MAX_RELEASE_WAIT_MS);
}

/** Lists the recent writes of the call's explicit session, or else of its connection. @throws `SESSION_INVALID` */
function listSessionWrites(
  { services, session }: Caller<'engine' | 'sessions'>,
  options: Options,
): SessionRow[] {
  const rows = options.session === undefined ? session?.rows : services.sessions.parse(options.session).rows;
  const since = services.engine.now() - MAX_TRANSIT_MS;
  return [...(rows?.values() ?? [])].filter(({ isWrite, time }) => isWrite && time > since);
}
