/**
 * The versions that versions.long.test.ts installs. The other tests run the versions of the lock file.
 * A library is absent from a list if it has no such version.
 */

/** The oldest supported versions, as docs/reference/adapters.md and the refusals name them. No test installs them. */
export const OLDEST: Readonly<Record<string, string>> = {
  '@aws-sdk/client-s3': '3.729.0',
  '@fastify/rate-limit': '10.2.0',
  '@fastify/session': '11.2.2',
  '@nats-io/jetstream': '3.0.0',
  'abstract-level': '2.0.0',
  'express-rate-limit': '7.0.0',
  'express-session': '1.17.0',
  keyv: '5.6.0',
  pg: '8.11.0',
  redis: '5.1.0',
  'socket.io': '4.6.0',
  unstorage: '1.10.0',
};

export const NEWEST: Readonly<Record<string, string>> = {
  '@aws-sdk/client-s3': '3.1203.0',
  '@fastify/rate-limit': '11.3.1',
  '@fastify/session': '11.2.2',
  '@nats-io/jetstream': '3.5.0',
  'abstract-level': '3.1.1',
  'express-rate-limit': '8.7.6',
  'express-session': '1.19.0',
  keyv: '6.3.0',
  pg: '8.23.1',
  redis: '6.4.0',
  'socket.io': '4.8.4',
  unstorage: '1.17.6',
};

export const REFUSED: Readonly<Record<string, string>> = {
  '@aws-sdk/client-s3': '3.501.0',
  '@fastify/rate-limit': '9.1.0',
  '@fastify/session': '10.9.0',
  'abstract-level': '1.0.4',
  pg: '7.18.2',
  redis: '4.7.1',
  'socket.io': '4.5.4',
};
