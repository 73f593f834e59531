import { RumeurError } from '../../model/base/errors.js';
import { runInvalidate } from '../kv/writes/bulk-delete.js';
import { checkKey, encodeRaw, encodeValue } from '../../contract/values.js';
import { bucketOf } from '../kv/handlers.js';
import type { Handler } from '../../contract/operation.js';

export const publish: Handler = ({ service, limits }, [topic, message], { raw = false }) => {
  checkKey(topic, limits);
  if (message === undefined)
    throw new RumeurError('VALUE_INVALID', 'a message is JSON or bytes, not undefined');
  service.pubsub.publish(topic, raw ? encodeRaw(message, limits) : encodeValue(message, limits));
  return { value: null };
};

export const invalidate: Handler = async ({ service, pass }, _args, options) => ({
  value: { count: await runInvalidate(service, bucketOf(options), options, pass.callerId) },
});
