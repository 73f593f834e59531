import { RumeurError } from '../../model/base/errors.js';
import { describe } from '../../contract/json.js';
import { ARGUMENTS } from '../../contract/schemas/arguments.js';
import type { Handler } from '../../contract/operation.js';

export const addPeer: Handler = async ({ service }, [url]) => {
  await service.cluster.addPeer(textOf(url, 'url'));
  return { value: null };
};

export const removePeer: Handler = async ({ service }, [peer], { evict = false }) => {
  await service.cluster.removePeer(textOf(peer, 'peer'), evict);
  return { value: null };
};

export const verify: Handler = async ({ service }, _args, { peer, bucket }) => {
  const options = { ...(peer === undefined ? {} : { peer }), ...(bucket === undefined ? {} : { bucket }) };
  return { value: await service.cluster.verify(options) };
};

/** Ports may come as numbers. */
export function textOf(value: unknown, name: 'url' | 'peer'): string {
  if (typeof value === 'string') return value;
  if (Number.isInteger(value)) return String(value);
  const { description } = ARGUMENTS[name];
  throw new RumeurError('ARGUMENT_INVALID', `expected ${description}, not ${describe(value)}`);
}
