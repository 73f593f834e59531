/**
 * Publishes each record to the JetStream subject `<subject>.<bucket>.<key>`. Delivery is at least once, and
 * the stream drops a repeated message id within its duplicate window.
 */
import { whenAborted } from '../../contract/abort.js';
import { isByteArray } from '../../contract/bytes-value.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { RejectedRecord, Sink, SinkRecord, SinkSession } from '../sink.js';
import { rejectMissingDriver } from '../../contract/loading/missing-driver.js';
import type { NatsSinkOptions } from './options.js';
import { readTargetUrl } from './target-url.js';

const ACK_TIMEOUT_MS = 30_000;
/** The JetStream error codes for a message and for headers that exceed the limit of the stream. */
const TOO_LARGE_CODES: readonly unknown[] = [10_054, 10_097];

interface NatsMessage {
  readonly id: string;
  /** The part of the subject after the configured one. */
  readonly suffix: string;
  readonly fields: Readonly<Record<string, string | undefined>>;
  readonly body?: string | Uint8Array | undefined;
}

interface NatsPublisher {
  publish(message: NatsMessage): Promise<unknown>;
  close(): Promise<void>;
}

export function createNatsSink(options: NatsSinkOptions): Sink {
  let publisher: NatsPublisher | undefined;
  const publish = async (message: NatsMessage): Promise<void> => {
    if (!publisher) throw new RumeurError('CLOSED', 'the NATS sink is not open');
    await publisher.publish(message).catch((cause: unknown) => throwNatsError(cause, options));
  };
  return {
    maxBatchRecords: 1000,
    async open(session) {
      publisher = await connectPublisher(options, session);
      return undefined;
    },
    async write({ records }) {
      // A batch has one record for each key, so concurrent messages cannot reorder a key.
      const results = records.map(async (record): Promise<RejectedRecord[]> => {
        try {
          await publish(toNatsMessage(record));
          return [];
        } catch (thrown) {
          const error = toRumeurError(thrown);
          if (error.code !== 'RECORD_REJECTED') throw error;
          return [{ record, error }];
        }
      });
      return (await Promise.all(results)).flat();
    },
    // An encoded key contains no "$", so a marker never has the subject of a key.
    mark: ({ id, type, bucket }) =>
      publish({ id, suffix: `${bucket}.$${type}`, fields: { 'Rumeur-Event': type } }),
    async close() {
      const closing = publisher?.close();
      publisher = undefined;
      await closing;
    },
  };
}

async function connectPublisher(options: NatsSinkOptions, session: SinkSession): Promise<NatsPublisher> {
  const nats = await import('@nats-io/transport-node').catch(rejectMissingDriver('@nats-io/transport-node'));
  const { jetstream } = await import('@nats-io/jetstream').catch(rejectMissingDriver('@nats-io/jetstream'));
  const url = await readTargetUrl(options, session, ['nats:', 'tls:']);
  const [user, pass] = [decodeURIComponent(url.username), decodeURIComponent(url.password)];
  const connection = await nats
    .connect({
      servers: url.host,
      name: `rumeur-${session.connector}`,
      // The client would otherwise buffer messages during an outage. The runner reconnects instead.
      reconnect: false,
      ...(user !== '' && (pass === '' ? { token: user } : { user, pass })),
      ...(url.protocol === 'tls:' && { tls: {} }),
    })
    .catch((cause: unknown) => throwNatsError(cause, options));
  if (session.signal.aborted) await connection.close();
  session.signal.throwIfAborted();
  const cancel = whenAborted(session.signal, () => void connection.close());
  const stream = jetstream(connection, { timeout: ACK_TIMEOUT_MS });
  return {
    publish({ id, suffix, fields, body }) {
      const headers = nats.headers();
      for (const [name, value] of Object.entries(fields)) if (value !== undefined) headers.set(name, value);
      // A stream deduplicates across all of its subjects, and two connectors may share it.
      const msgID = `${session.connector}:${id}`;
      return stream.publish(`${options.subject}.${suffix}`, body, { msgID, headers });
    },
    close() {
      cancel();
      return connection.close();
    },
  };
}

function toNatsMessage({ id, bucket, key, value, version, expiresAt }: SinkRecord): NatsMessage {
  const token = encodeURIComponent(key).replaceAll('.', '%2E').replaceAll('*', '%2A');
  const suffix = `${bucket}.${token}`;
  if (value === undefined) return { id, suffix, fields: { 'Rumeur-Event': 'delete' } };
  const fields = {
    'Rumeur-Event': 'set',
    'Rumeur-Version': version,
    'Rumeur-Expires-At': expiresAt?.toString(),
    'Content-Type': isByteArray(value) ? 'application/octet-stream' : 'application/json',
  };
  return { id, suffix, fields, body: isByteArray(value) ? Buffer.from(value) : JSON.stringify(value) };
}

function throwNatsError(cause: unknown, { subject }: NatsSinkOptions): never {
  const { message } = toRumeurError(cause);
  const { name, code } = Object(cause) as { name?: unknown; code?: unknown };
  if (TOO_LARGE_CODES.includes(code) || message.includes('max_payload'))
    throw new RumeurError('RECORD_REJECTED', `the message is too large for NATS: ${message}`, {
      hint: 'raise max_payload and max_msg_size, or shorten the value in a transform; then retry the record',
      cause,
    });
  // The client reports this error whenever no stream answers.
  if (name === 'JetStreamNotEnabled')
    throw new RumeurError('TARGET_INVALID', `no JetStream stream stores the subjects "${subject}.>"`, {
      hint: 'enable JetStream and create a stream with these subjects, or wait until the stream has a leader',
      cause,
    });
  if (/authorization|permission/i.test(message))
    throw new RumeurError('TARGET_INVALID', `NATS refused the connector: ${message}`, {
      hint: `check the credentials in the URL; they must allow publishing to "${subject}.>"`,
      cause,
    });
  throw new RumeurError('TARGET_FAILED', `the request to NATS failed: ${message}`, {
    hint: 'check that the server is running and that the stream is not full; the connector retries',
    cause,
  });
}
