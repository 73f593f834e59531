/**
 * Publishes each record to the JetStream subject `<subject>.<bucket>.<key>`. Delivery is at least once, and
 * the stream drops a repeated message id within its duplicate window.
 */
import { whenAborted } from '../../contract/abort.js';
import { isByteArray } from '../../contract/bytes-value.js';
import { RumeurError, toRumeurError } from '../../model/base/errors.js';
import type { RejectedRecord, Sink, SinkRecord, SinkSession } from '../../contract/connectors/sink.js';
import { rejectMissingDriver } from '../../contract/loading/missing-driver.js';
import { dialAbortably } from './dial-abortably.js';
import type { NatsSinkOptions } from '../../contract/connectors/sink-options.js';
import { explainTlsError, readTlsOptions } from './target-tls.js';
import { readTargetUrl } from './target-url.js';

/** The JetStream error code for a message that exceeds a limit of its subject, or the free space. */
const STORE_FAILED_CODE = 10_077;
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
    async open(sinkSession) {
      publisher = await connectPublisher(options, sinkSession);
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
          if (!mayBeCausedByRecord(error)) throw error;
          return [{ record, error }];
        }
      });
      const rejections = await Promise.all(results);
      return rejections.flat();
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

/** A user name without a password is a token. */
function readCredentials(url: URL): { token?: string; user?: string; pass?: string } {
  const user = decodeURIComponent(url.username);
  const pass = decodeURIComponent(url.password);
  if (user === '') return {};
  return pass === '' ? { token: user } : { user, pass };
}

async function connectPublisher(options: NatsSinkOptions, sinkSession: SinkSession): Promise<NatsPublisher> {
  const nats = await import('@nats-io/transport-node').catch(rejectMissingDriver('@nats-io/transport-node'));
  const { jetstream } = await import('@nats-io/jetstream').catch(rejectMissingDriver('@nats-io/jetstream'));
  const url = await readTargetUrl(options, sinkSession, ['nats:', 'tls:']);
  const credentials = readCredentials(url);
  const tls = await readTlsOptions(url, options);
  const handshakeFirst = options.tlsFirst === true;
  if (handshakeFirst && !tls) {
    throw new RumeurError('CONFIG_INVALID', '"tlsFirst" needs a URL with TLS', {
      hint: 'start it with tls://',
    });
  }
  const { signal } = sinkSession;
  const connect = (dialing: AbortSignal): ReturnType<typeof nats.connect> => {
    const tlsOptions = tls ? { tls: { ...tls, handshakeFirst, signal: dialing } } : {};
    return nats.connect({
      servers: url.host,
      name: `rumeur-${sinkSession.connector}`,
      // The client would otherwise buffer messages during an outage. The runner reconnects instead.
      reconnect: false,
      ...credentials,
      ...tlsOptions,
    });
  };
  const connection = await dialAbortably(signal, connect).catch((cause: unknown) =>
    throwNatsError(cause, options),
  );
  if (signal.aborted) await connection.close();
  signal.throwIfAborted();
  const cancel = whenAborted(signal, () => void connection.close());
  const stream = jetstream(connection, { timeout: sinkSession.timeoutMs });
  return {
    publish({ id, suffix, fields, body }) {
      const headers = nats.headers();
      for (const [name, value] of Object.entries(fields)) {
        if (value !== undefined) headers.set(name, value);
      }
      // A stream deduplicates across all of its subjects, and two connectors may share it.
      const msgID = `${sinkSession.connector}:${id}`;
      return stream.publish(`${options.subject}.${suffix}`, body, { msgID, headers });
    },
    close() {
      cancel();
      return connection.close();
    },
  };
}

function toNatsMessage({ id, bucket, key, value, json, version, expiresAt }: SinkRecord): NatsMessage {
  // In a subject, a dot separates tokens and an asterisk is a wildcard.
  const token = encodeURIComponent(key).replaceAll('.', '%2E').replaceAll('*', '%2A');
  const suffix = `${bucket}.${token}`;
  if (value === undefined) return { id, suffix, fields: { 'Rumeur-Event': 'delete' } };
  const fields = {
    'Rumeur-Event': 'set',
    'Rumeur-Version': version,
    'Rumeur-Expires-At': expiresAt?.toString(),
    'Content-Type': isByteArray(value) ? 'application/octet-stream' : 'application/json',
  };
  return { id, suffix, fields, body: isByteArray(value) ? Buffer.from(value) : json };
}

function mayBeCausedByRecord({ code, message, cause }: RumeurError): boolean {
  if (code === 'RECORD_REJECTED') return true;
  if (/permissions violation for publish/i.test(message)) return true;
  const driverError = Object(cause) as { code?: unknown };
  return driverError.code === STORE_FAILED_CODE;
}

function throwNatsError(cause: unknown, { subject }: NatsSinkOptions): never {
  const { message } = toRumeurError(cause);
  const { name, code } = Object(cause) as { name?: unknown; code?: unknown };
  const tlsError = explainTlsError(cause, 'NATS');
  if (tlsError) throw tlsError;
  if (message.includes("does not support 'tls'")) {
    throw new RumeurError('TARGET_INVALID', 'the NATS server does not offer TLS', {
      hint: 'enable TLS there. Behind a TLS proxy, give the server "tls {}" and "allow_non_tls: true"',
    });
  }
  if (TOO_LARGE_CODES.includes(code) || message.includes('max_payload')) {
    throw new RumeurError('RECORD_REJECTED', `the message is too large for NATS: ${message}`, {
      hint: 'raise max_payload and max_msg_size, or shorten the value in a transform; then retry the record',
      cause,
    });
  }
  // The client reports this error whenever no stream answers.
  if (name === 'JetStreamNotEnabled') {
    throw new RumeurError('TARGET_INVALID', `no JetStream stream stores the subjects "${subject}.>"`, {
      hint: 'enable JetStream and create a stream with these subjects, or wait until the stream has a leader',
      cause,
    });
  }
  if (/authorization|permission/i.test(message)) {
    throw new RumeurError('TARGET_INVALID', `NATS refused the connector: ${message}`, {
      hint: `check the credentials in the URL; they must allow publishing to "${subject}.>"`,
      cause,
    });
  }
  throw new RumeurError('TARGET_FAILED', `the request to NATS failed: ${message}`, {
    hint: 'check that the server is running and that the stream is not full. Behind a TLS proxy, set "to.tlsFirst"; the connector retries',
    cause,
  });
}
