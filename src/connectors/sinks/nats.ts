/**
 * Publishes each record to the JetStream subject `<subject>.<bucket>.<key>`. Delivery is at least once, and
 * the stream drops a repeated message id within its duplicate window.
 */
import { whenAborted } from '../../plumbing/async/abort.ts';
import { isByteArray } from '../../model/base/stored-value.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import type { RejectedRecord, Sink, SinkRecord, SinkSession } from '../../contract/connectors/sink.ts';
import { rejectMissingDriver } from '../../plumbing/optional-packages.ts';
import { dialAbortably } from './dial-abortably.ts';
import type { NatsSinkOptions } from '../../contract/connectors/sink-options.ts';
import { explainTlsError, readTlsOptions } from './target-tls.ts';
import { readTargetUrl } from './target-url.ts';

/** The JetStream error code for a message that exceeds a limit of its subject, or the free space. */
const STORE_FAILED_CODE = 10_077;
/** The JetStream error codes for a message and for headers that exceed the limit of the stream. */
const TOO_LARGE_CODES: readonly unknown[] = [10_054, 10_097];

/** The names of the driver's errors for credentials and permissions. */
const REFUSALS: readonly unknown[] = [
  'AuthorizationError',
  'UserAuthenticationExpiredError',
  'PermissionViolationError',
];

interface DriverError {
  readonly name?: unknown;
  readonly code?: unknown;
  readonly cause?: unknown;
  /** What a `PermissionViolationError` forbids. */
  readonly operation?: unknown;
}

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
    await publisher.publish(message).catch((cause: unknown) => throwPublishError(cause, options));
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
  const connect = (): ReturnType<typeof nats.connect> => {
    const tlsOptions = tls ? { tls: { ...tls, handshakeFirst } } : {};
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

/** Returns the error of the driver, without the `RequestError` that may wrap it. */
function readDriverError(thrown: unknown): DriverError {
  const error = Object(thrown) as DriverError;
  return error.name === 'RequestError' && error.cause ? readDriverError(error.cause) : error;
}

function mayBeCausedByRecord({ code, cause }: RumeurError): boolean {
  if (code === 'RECORD_REJECTED') return true;
  const driverError = readDriverError(cause);
  return driverError.operation === 'publish' || driverError.code === STORE_FAILED_CODE;
}

function throwPublishError(cause: unknown, options: NatsSinkOptions): never {
  const { name, code } = readDriverError(cause);
  // The subject and the headers are valid, so the only invalid argument is a body above `max_payload`.
  const isTooLarge = name === 'InvalidArgumentError' || TOO_LARGE_CODES.includes(code);
  if (!isTooLarge) throwNatsError(cause, options);
  const { message } = toRumeurError(cause);
  throw new RumeurError('RECORD_REJECTED', `the message is too large for NATS: ${message}`, {
    hint: 'raise max_payload and max_msg_size, or shorten the value in a transform; then retry the record',
    cause,
  });
}

function throwNatsError(cause: unknown, { subject }: NatsSinkOptions): never {
  const { message } = toRumeurError(cause);
  const { name } = readDriverError(cause);
  const tlsError = explainTlsError(cause, 'NATS');
  if (tlsError) throw tlsError;
  // The client reports this error whenever no stream answers.
  if (name === 'JetStreamNotEnabled') {
    throw new RumeurError('TARGET_INVALID', `no JetStream stream stores the subjects "${subject}.>"`, {
      hint: 'enable JetStream and create a stream with these subjects, or wait until the stream has a leader',
      cause,
    });
  }
  if (REFUSALS.includes(name)) {
    throw new RumeurError('TARGET_INVALID', `NATS refused the connector: ${message}`, {
      hint: `check the credentials in the URL; they must allow publishing to "${subject}.>"`,
      cause,
    });
  }
  throw new RumeurError('TARGET_FAILED', `the request to NATS failed: ${message}`, {
    hint: 'check that the server is running, that it offers TLS for a tls:// URL, and that the stream is not full. Behind a TLS proxy, set "to.tlsFirst", and give the server "tls {}" and "allow_non_tls: true"; the connector retries',
    cause,
  });
}
