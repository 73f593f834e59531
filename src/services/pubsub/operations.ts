import * as z from 'zod';
import { RumeurError } from '../../model/base/errors.ts';
import { MAX_SHORT_KEY_BYTES } from '../../model/base/ids.ts';
import { checkKey } from '../../contract/key-value-validation.ts';
import { VALUE } from '../../contract/shared-arguments.ts';
import { pickOptions } from '../../contract/shared-options.ts';
import type { Argument } from '../../contract/parameter-builders.ts';
import { defineOperation, type Operation } from '../define-operation.ts';
import { defineStopOperation, getSubscriptions } from '../watch/operations.ts';

const TOPIC: Argument<string> = {
  name: 'topic',
  description: `at most ${MAX_SHORT_KEY_BYTES} bytes of UTF-8`,
  example: 'orders.new',
  schema: () => z.string().min(1).max(MAX_SHORT_KEY_BYTES),
  parse: (topic) => {
    checkKey(topic, MAX_SHORT_KEY_BYTES);
    return topic;
  },
};

const PATTERN: Argument<string> = {
  ...TOPIC,
  name: 'pattern',
  description: 'a topic, in which `*` matches any characters',
  example: 'orders.*',
};

const MESSAGE: Argument<string> = {
  ...VALUE,
  name: 'message',
  description: 'any JSON, or bytes',
  example: { id: 42 },
  parse: (message, context, options) => {
    if (message !== undefined) return VALUE.parse(message, context, options);
    throw new RumeurError('VALUE_INVALID', 'the message must be JSON or bytes, got undefined');
  },
};

export const PUBSUB_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'publish',
    summary: 'sends a message to the current subscribers of a topic on all peers; the message is not stored',
    args: [TOPIC, MESSAGE],
    options: pickOptions('raw'),
    output: ({ reply }) => reply(z.null()),
    access: 'write',
    resource: 'topic',
    http: { method: 'POST', path: '/topics/{topic}' },
    uses: ['pubsub'],
    handler: async (caller, [topic, message]) => {
      await caller.trackWrite(message.length, () => caller.services.pubsub.publish(topic, message));
      return { value: null };
    },
  }),
  defineOperation({
    name: 'subscribe',
    summary: 'delivers the messages of all topics that match a pattern, as `message` events',
    args: [PATTERN],
    options: pickOptions('raw'),
    output: ({ reply }) => reply(z.strictObject({ id: z.string() })),
    access: 'read',
    resource: 'topics',
    httpStream: {
      operationId: 'subscribe',
      summary:
        'streams the messages of all topics that match a pattern, from now until the client disconnects',
      path: '/topics/{pattern}',
      items: 'messages',
    },
    handler: (caller, [pattern], { raw = false }) => {
      const id = getSubscriptions(caller).subscribe(pattern, raw);
      return { value: { id } };
    },
  }),
  defineStopOperation('unsubscribe', 'ends a subscription'),
];
