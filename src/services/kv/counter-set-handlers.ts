import { checkMember, checkStep, membersOf } from '../../contract/arguments.js';
import { withQuorum } from './writes/quorum.js';
import { checkKey } from '../../contract/values.js';
import type { Caller, Handler, Reply } from '../../contract/operation.js';
import { bucketOf } from './handlers.js';
import { DEFAULT_PAGE_ROWS, type Options } from '../../contract/options.js';
import { replyOf } from './scan-handlers.js';
import { soon } from '../../contract/maybe-promise.js';

export const increment: Handler = (caller, [key, by = 1], options) =>
  count(caller, key, checkStep(by), options);

export const decrement: Handler = (caller, [key, by = 1], options) =>
  count(caller, key, -checkStep(by), options);

async function count(caller: Caller, key: unknown, by: number, options: Options): Promise<Reply> {
  checkKey(key, caller.limits);
  const [{ service }, bucket] = [caller, bucketOf(options)];
  const counted = await caller.underWay(key.length, () => service.kv.increment(bucket, key, by, options));
  return { value: await withQuorum(service.kv, bucket, key, counted, options) };
}

export const add: Handler = async (caller, [key, given], options) => {
  checkKey(key, caller.limits);
  const members = membersOf(given, caller.limits);
  const write = (): Promise<number> =>
    caller.service.kv.addMembers(bucketOf(options), key, members, options.idempotencyKey);
  return { value: { added: await caller.underWay(sizeOf(key, members), write) } };
};

export const remove: Handler = async (caller, [key, given], options) => {
  checkKey(key);
  const members = membersOf(given);
  const write = (): Promise<number> =>
    caller.service.kv.removeMembers(bucketOf(options), key, members, options.idempotencyKey);
  return { value: { removed: await caller.underWay(sizeOf(key, members), write) } };
};

export const members: Handler = ({ service }, [key], options) => {
  checkKey(key);
  const { after, limit = DEFAULT_PAGE_ROWS } = options;
  if (after !== undefined) checkMember(after);
  const range = after === undefined ? { limit } : { limit, after };
  return soon(service.kv.members(bucketOf(options), key, range), (page) => replyOf(page, (member) => member));
};

const sizeOf = (key: string, members: readonly string[]): number =>
  members.reduce((total, member) => total + key.length + member.length, 0);
