import { RumeurError } from '../../data/base/errors.js';
import { checkKey, checkKeyPart, encodeRaw, encodeValue } from '../values.js';
import { bucketOf } from './data.js';
import type { Handler } from './operation.js';

export const publish: Handler = ({ service, limits }, [topic, message], { raw = false }) => {
  checkKey(topic, limits);
  if (message === undefined)
    throw new RumeurError('VALUE_INVALID', 'a message is JSON or bytes, not undefined');
  service.publish(topic, raw ? encodeRaw(message, limits) : encodeValue(message, limits));
  return { value: null };
};

export const invalidate: Handler = async ({ service }, _args, options) => {
  const { tag, prefix, pattern } = options;
  // They are kept for a minute, and matched against every key.
  if (prefix !== undefined) checkKeyPart(prefix, 'the prefix');
  if (pattern !== undefined) checkKeyPart(pattern, 'the pattern');
  const invalid = {
    ...(tag === undefined ? {} : { tag }),
    ...(prefix === undefined ? {} : { prefix }),
    ...(pattern === undefined ? {} : { pattern }),
  };
  return { value: { count: await service.invalidate(bucketOf(options), invalid) } };
};
