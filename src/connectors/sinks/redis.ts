/**
 * Writes each record to the string `<keyPrefix><bucket>:<key>` in Redis or Valkey. A hash stores the fence
 * and the checkpoint. One script checks the fence and applies a batch, so the effect is exactly-once.
 */
import { isUtf8 } from 'node:buffer';
import { randomUUID } from 'node:crypto';
import { whenAborted } from '../../plumbing/async/abort.ts';
import { isByteArray } from '../../model/base/stored-value.ts';
import { RumeurError, toRumeurError } from '../../model/base/errors.ts';
import { isBucketName } from '../../model/base/ids.ts';
import type {
  RecordKey,
  RejectedRecord,
  Sink,
  SinkBatch,
  SinkRecord,
  SinkSession,
} from '../../contract/connectors/sink.ts';
import { createOldVersionError, rejectMissingDriver } from '../../plumbing/optional-packages.ts';
import type { RedisSinkOptions } from '../../contract/connectors/sink-options.ts';
import { getAddressTimeout } from '../../plumbing/host-lookup.ts';
import { explainTlsError, readTlsOptions } from './target-tls.ts';
import { readTargetUrl } from './target-url.ts';

/** The default of the server setting `proto-max-bulk-len`. */
const DEFAULT_MAX_VALUE_BYTES = 512 * 2 ** 20;
/** The lowest value of that setting. */
const ALWAYS_ACCEPTED_BYTES = 2 ** 20;
/** What `PEXPIRETIME` returns for a key without a TTL. */
const NO_EXPIRY = -1;
/** Splits `<bucket>:<key>` at the first colon. */
const BUCKET_AND_KEY = /^(?<bucket>.*?):(?<key>.+)$/s;
/** The first word of an error reply is its code, which the Redis protocol calls the error prefix. */
const ERROR_PREFIX = /^[A-Z]+(?= )/;
/** The codes that need an operator: wrong credentials or permissions, a cluster, or an old server. */
const REFUSALS: readonly unknown[] = [
  'WRONGPASS',
  'NOAUTH',
  'NOPERM',
  'WRONGTYPE',
  'CROSSSLOT',
  'MOVED',
  'ERR',
];

/** The first line of a script. A full Redis refuses the whole script, unless it has `allow-oom`. */
const NEEDS_MEMORY = '#!lua\n';
const RUNS_WHEN_FULL = '#!lua flags=allow-oom\n';

/** Both scripts take the state hash as their first key, and scope, token and session as first arguments. */
const CHECK_FENCE = `
local scope, token, session, checkpoint =
  unpack(redis.call('HMGET', KEYS[1], 'scope', 'token', 'session', 'checkpoint'))
if scope and scope ~= ARGV[1] and not isTakeover then return redis.error_reply('OTHERSCOPE refused') end
if scope == ARGV[1] and tonumber(token) > tonumber(ARGV[2]) then
  return redis.error_reply('FENCED refused')
end`;

const OPEN = `${RUNS_WHEN_FULL}local isTakeover = ARGV[4] == 'true' ${CHECK_FENCE}
redis.call('HSET', KEYS[1], 'scope', ARGV[1], 'token', ARGV[2], 'session', ARGV[3])
if scope == ARGV[1] then return checkpoint end
redis.call('HDEL', KEYS[1], 'checkpoint')`;

/**
 * The session id refuses a delayed batch from an earlier connection of the same runner, and a batch for a
 * server that has lost its data.
 *
 * `ARGV[4]` is the checkpoint. The records start at `KEYS[2]` and `ARGV[5]`. Each has two arguments: its expiry
 * (or `keep` or `delete`), and its value.
 */
const WRITE = `local isTakeover = false ${CHECK_FENCE}
if session ~= ARGV[3] then return redis.error_reply('STALE the checkpoint was deleted or has a new owner') end
for i = 2, #KEYS do
  local expiry, value = ARGV[2 * i + 1], ARGV[2 * i + 2]
  if expiry == 'delete' then redis.call('DEL', KEYS[i])
  elseif expiry == 'keep' then redis.call('SET', KEYS[i], value)
  else redis.call('SET', KEYS[i], value, 'PXAT', expiry) end
end
redis.call('HSET', KEYS[1], 'checkpoint', ARGV[4])`;

type RedisArgument = string | Buffer;

export class RedisSink implements Sink {
  readonly storesCheckpoint = true;
  readonly #options: RedisSinkOptions;
  #prefix = '';
  #stateKey = '';
  #scanPattern = '';
  #fenceArguments: string[] = [];
  #sendCommand: ((args: RedisArgument[]) => Promise<unknown>) | undefined;
  #disconnect: (() => void) | undefined;

  constructor(options: RedisSinkOptions) {
    this.#options = options;
  }

  async open(sinkSession: SinkSession): Promise<string | undefined> {
    const { connector, from, fence, isTakeover } = sinkSession;
    this.#prefix = this.#options.keyPrefix ?? `${connector}:`;
    // No bucket name contains "#", so this key cannot belong to a record.
    this.#stateKey = `${this.#prefix}#connector:${connector}`;
    this.#scanPattern = `${escapeGlob(this.#prefix)}${from.bucket}:${escapeGlob(from.prefix)}*`;
    await this.#connect(sinkSession);
    if (!fence) return undefined;
    this.#fenceArguments = [fence.scope, String(fence.token), randomUUID()];
    const command = ['EVAL', OPEN, '1', this.#stateKey, ...this.#fenceArguments, String(isTakeover)];
    const checkpoint = await this.#send<Buffer | null>(command);
    return checkpoint?.toString();
  }

  async write({ records, checkpoint }: SinkBatch): Promise<RejectedRecord[]> {
    const oversized = await this.#findOversized(records);
    if (oversized.length > 0) return oversized;
    const keys = [this.#stateKey];
    const args: RedisArgument[] = [...this.#fenceArguments, checkpoint];
    for (const record of records) {
      keys.push(this.#toRedisKey(record));
      args.push(toExpiryArgument(record), toValueArgument(record));
    }
    const header = records.some(({ value }) => value !== undefined) ? NEEDS_MEMORY : RUNS_WHEN_FULL;
    try {
      await this.#send(['EVAL', header + WRITE, String(keys.length), ...keys, ...args]);
      return [];
    } catch (thrown) {
      const forbidden = isForbidden(thrown) ? await this.#findForbidden(records) : [];
      if (forbidden.length === 0) throw thrown;
      return forbidden;
    }
  }

  async #findOversized(records: readonly SinkRecord[]): Promise<RejectedRecord[]> {
    const large = records.filter((record) => measureValue(record) > ALWAYS_ACCEPTED_BYTES);
    if (large.length === 0) return [];
    // Hosted servers often disable CONFIG. The default limit applies then.
    const [, setting] = await this.#send<Buffer[]>(['CONFIG', 'GET', 'proto-max-bulk-len']).catch(() => []);
    const maxBytes = Number(setting ?? DEFAULT_MAX_VALUE_BYTES);
    const message = `the value exceeds the limit of Redis, which is ${maxBytes} bytes`;
    const hint = 'raise proto-max-bulk-len, or shorten the value in a transform; then retry the record';
    const error = new RumeurError('RECORD_REJECTED', message, { hint });
    return large.filter((record) => measureValue(record) > maxBytes).map((record) => ({ record, error }));
  }

  /** Finds the keys that the user's ACL excludes. Redis checks the keys of a script before it runs it. */
  async #findForbidden(records: readonly SinkRecord[]): Promise<RejectedRecord[]> {
    const checkAccess = (key: string): Promise<unknown> => this.#send(['EVAL', 'return 0', '1', key]);
    // If this fails too, no record is at fault.
    await checkAccess(this.#stateKey);
    const results = records.map(async (record) => {
      try {
        await checkAccess(this.#toRedisKey(record));
        return [];
      } catch (thrown) {
        if (!isForbidden(thrown)) throw thrown;
        return [{ record, error: toRumeurError(thrown) }];
      }
    });
    const rejections = await Promise.all(results);
    return rejections.flat();
  }

  async *scan(): AsyncIterable<RecordKey[]> {
    let cursor = '0';
    do {
      const command = ['SCAN', cursor, 'MATCH', this.#scanPattern, 'COUNT', '1000', 'TYPE', 'string'];
      const [next, names] = await this.#send<[Buffer, Buffer[]]>(command);
      cursor = next.toString();
      yield names.flatMap((name) => {
        const unprefixed = name.toString().slice(this.#prefix.length);
        const { bucket, key = '' } = BUCKET_AND_KEY.exec(unprefixed)?.groups ?? {};
        return isBucketName(bucket) ? [{ bucket, key }] : [];
      });
    } while (cursor !== '0');
  }

  async compare(records: readonly SinkRecord[]): Promise<{ record: SinkRecord; isMissing: boolean }[]> {
    const results = records.map(async (record) => {
      // Calling the writer's `toRedisKey` would hide a bug in it.
      const key = `${this.#prefix}${record.bucket}:${record.key}`;
      // Unlike GET, MGET does not fail on a key of another type.
      const [values, expiry] = await Promise.all([
        this.#send<[Buffer | null]>(['MGET', key]),
        this.#send<number>(['PEXPIRETIME', key]),
      ]);
      const [stored] = values;
      if (stored === null) return isLive(record) ? [{ record, isMissing: true }] : [];
      const expectedExpiry = record.expiresAt ?? NO_EXPIRY;
      const isEqual = hasSameValue(stored, record) && expiry === expectedExpiry;
      return isEqual ? [] : [{ record, isMissing: false }];
    });
    const differences = await Promise.all(results);
    return differences.flat();
  }

  close(): Promise<void> {
    this.#disconnect?.();
    this.#disconnect = undefined;
    this.#sendCommand = undefined;
    return Promise.resolve();
  }

  async #connect(sinkSession: SinkSession): Promise<void> {
    const redis = await import('redis').catch(rejectMissingDriver('redis'));
    if (!('RESP_TYPES' in redis)) throw createOldVersionError('redis', '5.1');
    const { createClient, RESP_TYPES } = redis;
    const url = await readTargetUrl(this.#options, sinkSession, ['redis:', 'rediss:']);
    const tls = await readTlsOptions(url, this.#options);
    sinkSession.signal.throwIfAborted();
    // The runner reconnects through `open`, because a restarted server may have an older checkpoint.
    const plain = { reconnectStrategy: false, signal: sinkSession.signal, ...getAddressTimeout() } as const;
    const socket = tls ? { ...plain, ...tls, tls: true as const } : plain;
    // The runner limits each call by `timeoutMs`. The driver would drop a command that waits 5 s to be sent.
    const commandOptions = { timeout: 0 };
    const client = createClient({ url: url.href, RESP: 2, socket, commandOptions });
    // The pending or next command reports the failure.
    client.on('error', () => undefined);
    const destroy = (): void => {
      if (client.isOpen) client.destroy();
    };
    const cancel = whenAborted(sinkSession.signal, destroy);
    this.#disconnect = () => {
      cancel();
      destroy();
    };
    const typeMapping = { [RESP_TYPES.BLOB_STRING]: Buffer };
    this.#sendCommand = (args) => client.sendCommand(args, { typeMapping });
    await client.connect().catch(throwRedisError);
  }

  async #send<T>(args: RedisArgument[]): Promise<T> {
    if (!this.#sendCommand) throw new RumeurError('CLOSED', 'the Redis sink is not open');
    return (await this.#sendCommand(args).catch(throwRedisError)) as T;
  }

  #toRedisKey({ bucket, key }: RecordKey): string {
    return `${this.#prefix}${bucket}:${key}`;
  }
}

/** Puts a backslash before each character that has a meaning in the pattern of `SCAN`. */
const escapeGlob = (text: string): string => text.replace(/[\\*?[\]]/g, '\\$&');

const measureValue = ({ value, json = '' }: SinkRecord): number =>
  isByteArray(value) ? value.length : Buffer.byteLength(json);

function readReplyCode(driverError: unknown): string | undefined {
  // eslint-disable-next-line rumeur/no-error-text -- The driver does not separate the code from the text.
  return ERROR_PREFIX.exec(toRumeurError(driverError).message)?.[0];
}

const isForbidden = (thrown: unknown): boolean => readReplyCode(toRumeurError(thrown).cause) === 'NOPERM';

const isLive = ({ value, expiresAt = Infinity }: SinkRecord): boolean =>
  value !== undefined && expiresAt > Date.now();

function hasSameValue(stored: Buffer, { value, json }: SinkRecord): boolean {
  if (isByteArray(value)) return stored.equals(value);
  return isUtf8(stored) && stored.toString() === json;
}

const toValueArgument = ({ value, json = '' }: SinkRecord): RedisArgument =>
  isByteArray(value) ? Buffer.from(value) : json;

function toExpiryArgument({ value, expiresAt }: SinkRecord): string {
  if (value === undefined) return 'delete';
  if (expiresAt === undefined) return 'keep';
  // Use a time that Redis accepts. A script has no rollback, so none of its commands may fail.
  const positive = Math.max(Math.ceil(expiresAt), 1);
  return String(Math.min(positive, Number.MAX_SAFE_INTEGER));
}

function throwRedisError(cause: unknown): never {
  const { message } = toRumeurError(cause);
  const tlsError = explainTlsError(cause, 'Redis');
  if (tlsError) throw tlsError;
  const code = readReplyCode(cause);
  if (code === 'OOM') {
    throw new RumeurError('TARGET_FAILED', `Redis is full: ${message}`, {
      hint: 'raise maxmemory, or delete keys at the source; the connector still delivers deletes',
      details: { isFull: true },
    });
  }
  if (code === 'FENCED') {
    throw new RumeurError('CONNECTOR_FENCED', 'a newer runner of this connector writes to Redis');
  }
  if (code === 'OTHERSCOPE') {
    throw new RumeurError('CONNECTOR_FENCED', 'a connector of another cluster writes to these Redis keys', {
      hint: 'choose another "keyPrefix", or run "connector resync" to take the keys over',
    });
  }
  if (REFUSALS.includes(code)) {
    throw new RumeurError('TARGET_INVALID', `Redis refused the connector: ${message}`, {
      hint: "check the URL and its user's permissions; the server must be Redis 7 or later, not a cluster",
      cause,
    });
  }
  throw new RumeurError('TARGET_FAILED', `the request to Redis failed: ${message}`, {
    hint: 'check that the server is running and is the primary, and use rediss:// if it needs TLS; the connector retries',
    cause,
  });
}
