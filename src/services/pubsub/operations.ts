import * as z from 'zod';
import { RumeurError } from '../../model/base/errors.js';
import { KEY, NEW_KEY, VALUE } from '../../contract/arguments.js';
import { pickOptions } from '../../contract/options.js';
import type { Argument } from '../../contract/parameters.js';
import { defineOperation, type Operation } from '../operation.js';
import { defineStopOperation, getSubscriptions } from '../watch/operations.js';

const TOPIC: Argument<string> = { ...NEW_KEY, name: 'topic', example: 'orders.new' };

const PATTERN: Argument<string> = {
  ...KEY,
  name: 'pattern',
  description: '`*` stands for any characters',
  example: 'orders.*',
};

const MESSAGE: Argument<string> = {
  ...VALUE,
  name: 'message',
  description: 'any JSON, or bytes',
  example: { id: 42 },
  parse: (given, context, options) => {
    if (given !== undefined) return VALUE.parse(given, context, options);
    throw new RumeurError('VALUE_INVALID', 'a message is JSON or bytes, not undefined');
  },
};

export const PUBSUB_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'publish',
    summary: 'tells whoever listens to a topic now, at any peer; nothing is kept',
    args: [TOPIC, MESSAGE],
    options: pickOptions('raw'),
    output: ({ reply }) => reply(z.null()),
    access: 'write',
    resource: 'topic',
    http: { method: 'POST', path: '/topics/{topic}' },
    handler: ({ service }, [topic, message]) => {
      service.pubsub.publish(topic, message);
      return { value: null };
    },
  }),
  defineOperation({
    name: 'subscribe',
    summary: 'tells what is published to the topics that a pattern means, in events `message`',
    args: [PATTERN],
    options: pickOptions('raw'),
    output: ({ reply }) => reply(z.strictObject({ id: z.string() })),
    access: 'read',
    resource: 'topics',
    httpStream: {
      operationId: 'subscribe',
      summary: 'tells what is published from now on to the topics that a pattern means, without an end',
      path: '/topics/{pattern}',
      items: 'messages',
    },
    handler: (caller, [pattern], { raw = false }) => ({
      value: { id: getSubscriptions(caller).subscribe(pattern, raw) },
    }),
  }),
  defineStopOperation('unsubscribe', 'ends a subscription'),
];
