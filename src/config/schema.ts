import * as z from 'zod';
import type { connectorDefinition } from '../contract/connectors/definition.ts';
import { MAX_ACKS, NAMED_ACKS, type NamedAcks } from '../model/base/acks.ts';
import { isHost, isWebOrigin, findUrlProblem } from '../model/base/address-checks.ts';
import {
  enumField,
  booleanField,
  pathField,
  rangeField,
  section,
  stringField,
  integerField,
} from './field-builders.ts';
import { isDnsEntry, parseDnsEntry } from './dns-peers.ts';
import { WHOLE_SENTENCE } from './config-errors.ts';
import { LABEL_WORD, MAX_SELECTORS, SELECTOR, SELECTOR_FORMAT } from '../model/placement/selectors.ts';
import { MAX_REPLICAS } from '../model/placement/statements.ts';
import { MAX_SHARDS } from '../model/placement/stored-names.ts';
import { MAX_LABELS, MAX_VOTERS } from '../protocol/limits.ts';
import { callerLimits, securityFields } from './security-schema.ts';
import { MAX_PORT } from '../model/base/addresses.ts';
import { DAY_MS, HOUR_MS, MAX_TTL_MS } from '../model/base/time-units.ts';
import { COPY_ANSWERS } from '../model/copy-answers.ts';

const STORAGES = ['disk', 'memory'] as const;
const DURABILITIES = ['fsync', 'buffered', 'memory'] as const;
/** Duplicates the names in `model/policies/policy.ts`. A test keeps the two lists equal. */
export const BUCKET_POLICIES = ['lww', 'fww', 'siblings', 'counter', 'set', 'leader', 'record'] as const;
const LOG_LEVELS = ['silent', 'fatal', 'error', 'warn', 'info', 'debug', 'trace'] as const;
const LOG_FORMATS = ['pretty', 'json'] as const;

/**
 * Names appear in output lines and in paths. A name is therefore neither `.` nor `..`, and has 1 to 64
 * characters without whitespace, control characters, slashes or colons.
 */
const NAME = /^(?!\.{1,2}$)[^\s\p{Cc}/\\:]{1,64}$/u;
const BUCKET = /^[a-z0-9][a-z0-9_-]{0,63}$/;

const host = z
  .string({ error: 'a host name or an IP address' })
  .refine(isHost, { error: 'a host name or an IP address, without scheme, brackets or port' });

function checkUrl(value: string, context: z.core.$RefinementCtx): void {
  const message = findUrlProblem(value);
  if (message !== undefined) {
    context.addIssue({ code: 'custom', message, params: { [WHOLE_SENTENCE]: true } });
  }
}

function checkSeed(value: string, context: z.core.$RefinementCtx): void {
  if (!isDnsEntry(value)) {
    checkUrl(value, context);
  } else if (!parseDnsEntry(value)) {
    context.addIssue({ code: 'custom', message: '"dns:name:port" or "dns+srv:name"' });
  }
}

const ADDRESS = 'a URL, "host:port" or the port of a peer on this machine';
const addressField = (check: typeof checkUrl) =>
  z.union(
    [z.string({ error: ADDRESS }).superRefine(check), integerField(1, MAX_PORT, 'A port of this machine.')],
    { error: ADDRESS },
  );

const origin = z
  .string({ error: 'an origin such as "https://app.example"' })
  .refine(isWebOrigin, { error: 'an origin such as "https://app.example", without a path' });

const advertise = z.string({ error: 'a URL such as "http://shop.example:3001"' }).superRefine(checkUrl);

const VOTERS = `a number from 1 to ${MAX_VOTERS}, or a list of that many addresses`;

const ACKS = `a number from 1 to ${MAX_ACKS}, "visible", "majority", "all" or "zones:<n>"`;
const namedAcks = z.string().regex(NAMED_ACKS, { error: ACKS }) as unknown as z.ZodType<NamedAcks, NamedAcks>;

const bucket = section(
  {
    policy: enumField(
      BUCKET_POLICIES,
      'How concurrent writes to a key are resolved. lww: the last write wins. fww: the first write wins and cannot be replaced. siblings: all values are kept until a write resolves them. counter: increments are summed. set: keys hold sets of strings, and an add wins over a concurrent remove. leader: an elected leader puts all writes in one order. record: values are objects, and the last write of each top-level field wins. Default: `"lww"`.',
    ).optional(),
    on: z
      .array(z.string({ error: SELECTOR_FORMAT }).regex(SELECTOR, { error: SELECTOR_FORMAT }), {
        error: 'a list of selectors',
      })
      .max(MAX_SELECTORS, { error: `at most ${MAX_SELECTORS} selectors` })
      .optional()
      .describe(
        'The peers that hold the bucket: those whose labels match any of these selectors, such as "shop=lyon" or "zone=eu,role=hq". The first matching peer defines the bucket for the whole cluster. Afterwards, use `bucket update`. Default: every peer with this bucket in its config.',
      ),
    shards: integerField(
      1,
      MAX_SHARDS,
      'The number of shards, which cannot change. Not for leader buckets and `default`. Default: not sharded.',
    ).optional(),
    replicas: integerField(
      1,
      MAX_REPLICAS,
      'Sharded buckets only. The number of peers that hold each shard. Default: 2.',
    ).optional(),
    ttlMs: integerField(
      1,
      MAX_TTL_MS,
      'The TTL of the writes that name none, in milliseconds. Not for the policies fww, siblings and set. The first peer with this field sets it for the whole cluster. Afterwards, use `bucket update`. Default: no expiry.',
    ).optional(),
    voters: z
      .union(
        [
          z.array(addressField(checkUrl)).min(1, { error: VOTERS }).max(MAX_VOTERS, { error: VOTERS }),
          integerField(1, MAX_VOTERS, 'The number of voters.'),
        ],
        { error: VOTERS },
      )
      .optional()
      .describe(
        'Leader buckets only. The peers that bootstrap the bucket and elect its leader: a list of addresses, or a number. A number selects the first permanent peers by name, and the leader fills vacant places. Afterwards, use the `voters` command. Default: this peer and its `peers`, if they are three or five.',
      ),
    forward: booleanField(
      'Leader buckets only. Whether a follower forwards writes, instead of rejecting them with NOT_LEADER. Default: true.',
    ).optional(),
    acks: z
      .union([z.int().min(1, { error: ACKS }).max(MAX_ACKS, { error: ACKS }), namedAcks], { error: ACKS })
      .optional()
      .describe(
        'The default of the option `acks` at this peer. With 1, a write waits for no other peer, and a leader bucket may lose it. Default: the near holders, or a majority of the voters.',
      ),
    consistency: enumField(
      ['linearizable', 'stale'],
      'The default of the option `consistency` at this peer. With stale, it reads and checks conditions on its own copy. Default: linearizable in a leader bucket.',
    ).optional(),
  },
  'One bucket. An entry with only `acks` or `consistency` creates no bucket, and applies to the bucket that has this name.',
);

const buckets = z
  .record(
    z
      .string()
      .regex(BUCKET, { error: '1 to 64 characters from a-z, 0-9, _ and -, not starting with _ or -' }),
    bucket,
    { error: 'an object of bucket names' },
  )
  .describe('The buckets by name, each with its conflict policy. The bucket "default" always exists.');

const WORD = '1 to 63 letters, digits, _, ., / and -, starting with a letter or digit';
const labelWord = z.string({ error: WORD }).regex(LABEL_WORD, { error: WORD });
const labels = z
  .record(labelWord, labelWord, { error: 'an object of labels' })
  .refine((all) => Object.keys(all).length <= MAX_LABELS, { error: `at most ${MAX_LABELS} labels` })
  .describe(
    'Up to 16 labels, such as { "shop": "lyon" }. The `on` selectors of a bucket choose its holders by their labels.',
  );

const gossip = section(
  {
    discovery: booleanField(
      'Whether peers share addresses and dial them. If false, a peer dials only its `peers` and those of addPeer.',
    ).default(true),
    fullMeshMaxPeers: integerField(
      1,
      1024,
      'The maximum number of other peers in a full mesh. In a larger cluster, each links to only a few.',
    ).default(12),
    activeViewSize: integerField(
      3,
      64,
      'The target number of links per peer beyond fullMeshMaxPeers. A peer dials below 75% of it, and accepts links up to 150%.',
    ).default(5),
    antiEntropyMs: rangeField(
      10,
      HOUR_MS,
      'milliseconds',
      'The minimum and maximum interval between anti-entropy rounds, in milliseconds. It doubles while there is nothing to fetch, and jitter shortens it by up to half.',
    ).default([1000, 15_000]),
    maxClockDriftMs: integerField(
      1,
      DAY_MS,
      "How far ahead of the local clock another peer's clock may be, in milliseconds. Later writes are deferred.",
    ).default(60_000),
    pingMs: integerField(
      10,
      HOUR_MS,
      'How long a link may be silent before the peer pings it, in milliseconds.',
    ).default(5000),
    pingTimeoutMs: integerField(
      10,
      HOUR_MS,
      'How long a link may be silent before the peer closes it, in milliseconds. A dial may take a third of this, and at least 5 seconds. Must be at least pingMs.',
    ).default(15_000),
    dialBackoffMs: rangeField(
      1,
      HOUR_MS,
      'milliseconds',
      'The initial and maximum delay before redialling an address, in milliseconds. The delay doubles after each failure, with jitter.',
    ).default([200, 15_000]),
    durableWatermarkIntervalMs: integerField(
      10,
      HOUR_MS,
      'How often a peer with a durable store announces which writes it has on disk, in milliseconds. The interval grows in proportion beyond 10 members, and is 12 times as long while no tombstone or handover waits.',
    ).default(5000),
    evictAfterMs: integerField(
      1000,
      365 * DAY_MS,
      'How long tombstone garbage collection waits for a silent member, in milliseconds. It is also the retention time of departed peers and other unused records. Use the same value at all peers. Must be at least durableWatermarkIntervalMs.',
    ).default(7 * DAY_MS),
  },
  'Peer discovery, replication and failure detection.',
);

const leader = section(
  {
    heartbeatMs: integerField(
      1,
      HOUR_MS,
      'How often an idle leader sends a heartbeat to the voters, in milliseconds.',
    ).default(100),
    electionTimeoutMs: integerField(
      10,
      HOUR_MS,
      'How long a voter waits without hearing from the leader before it starts an election, in milliseconds. Each wait is randomly extended by up to 50%. Must be at least twice heartbeatMs.',
    ).default(500),
  },
  'The timing of leader buckets. Use the same values at all voters.',
);

const limits = section(
  {
    valueBytes: integerField(
      1,
      8_388_608,
      'Maximum value size, in bytes of JSON text. A binary value may be up to three quarters of this.',
    ).default(8_388_608),
    valueDepth: integerField(1, 1024, 'Maximum nesting depth of arrays and objects in a value.').default(256),
    links: integerField(1, 1024, 'Maximum number of links to other peers.').default(256),
    clients: integerField(1, 1_000_000, 'Maximum number of connected Socket.IO clients.').default(1000),
    watchesPerClient: integerField(
      1,
      1_000_000,
      'Maximum number of watches and subscriptions per client.',
    ).default(10_000),
    connectionsPerAddress: integerField(
      1,
      1_000_000,
      'Secure peers only: maximum number of connections per IP address. Trusted proxies are exempt.',
    ).default(256),
    connectsPerSecond: integerField(
      1,
      1_000_000,
      'Secure peers only: new connections per second per IP address, with bursts of twice as many. Further ones wait.',
    ).default(100),
    failuresPerSecond: integerField(
      1,
      1_000_000,
      'Secure peers only: failed authentications per second per IP address, with bursts of 20 times as many. Further ones are throttled.',
    ).default(5),
    ...callerLimits,
    pendingWrites: integerField(
      1,
      10_000_000,
      'Maximum number of writes waiting for the disk. Further writes fail with OVERLOADED.',
    ).default(10_000),
    heapPercent: integerField(
      20,
      75,
      'The JavaScript heap usage, in percent, at which the peer starts to reject new keys with MEMORY_FULL. It warns 15 percentage points earlier.',
    ).default(65),
    valueCacheBytes: integerField(
      0,
      2 ** 30,
      'Maximum memory for recent values and their index. An embedded peer keeps up to half of it in the JavaScript heap, as parsed values. 0 disables the cache.',
    ).default(16_777_216),
    siblings: integerField(
      1,
      1000,
      'Maximum number of concurrent values per key in a siblings bucket.',
    ).default(64),
    idempotencyBytes: integerField(
      65_536,
      2 ** 34,
      'Maximum total size of idempotency records. A caller that has used half gets RATE_LIMITED for new keys.',
    ).default(134_217_728),
  },
  'Resource limits.',
);

/** Matches a scheme other than `s3://`. A single letter before the colon is a Windows drive. */
const UNSUPPORTED_SCHEME = String.raw`(?!s3:)\w{2,}://`;
const ANY_PATH = String.raw`[^\0]+`;
const PATH_OR_S3_URL = new RegExp(`^(?!${UNSUPPORTED_SCHEME})${ANY_PATH}$`);

const backup = section(
  {
    to: stringField(
      PATH_OR_S3_URL,
      'a directory or "s3://bucket/prefix"',
      'Where backups are stored: a directory, relative to the config file, or s3://bucket/prefix. S3 uses the AWS_* environment variables.',
    ),
    everyMs: integerField(1000, 365 * DAY_MS, 'The interval between backups, in milliseconds.').default(
      DAY_MS,
    ),
    keep: integerField(1, 10_000, 'The number of scheduled backups to keep.').default(7),
  },
  'Scheduled backups. The peers that have this setting take each backup at one of them.',
);

type ConnectorInput = z.input<typeof connectorDefinition>;

const anyObject: z.ZodType = z.looseObject({}, { error: 'an object' });
/** `loadConfig` validates each definition, so that only a peer with connectors loads their schema. */
const connector = anyObject as z.ZodType<ConnectorInput, ConnectorInput>;
const connectors = z
  .record(z.string(), connector, { error: 'an object of connector names' })
  .describe(
    'The connectors by name. Each replicates buckets into another store, and runs at one of the peers that have it in their config. docs/guides/connectors.md lists the fields.',
  );

const log = section(
  {
    level: enumField(LOG_LEVELS, 'The lowest level that is logged.').default('info'),
    format: enumField(
      LOG_FORMATS,
      'The log format. Default: pretty on a terminal, otherwise json.',
    ).optional(),
    writes: booleanField(
      'Whether to log the key of each write, the peer that made it and the neighbour that sent it, at a limited rate. Values are never logged.',
    ).default(false),
    slowCallMs: integerField(
      1,
      HOUR_MS,
      'A call that takes this many milliseconds is logged as `slow-call`, at a limited rate.',
    ).default(100),
  },
  'Logging. The log goes to standard error.',
);

/** The config file, field by field. Defaults that depend on other fields are filled in by `parseConfig`. */
export const configSchema = z
  .strictObject(
    {
      $schema: z.string({ error: 'a string' }).optional().describe('The JSON schema, for editors; ignored.'),
      name: stringField(
        NAME,
        '1 to 64 characters without whitespace, slashes or colons',
        "The name of this peer. It selects the default dataDir, so set dataDir before you change it. Default: the config file's name without .json. Without a file, peer-<port>, or peer without a fixed port.",
      ).optional(),
      port: integerField(
        0,
        MAX_PORT,
        'The TCP port; 0 lets the system choose. The command line requires it, and so does the library if host or advertise is set, or a permanent peer on disk has peers. Otherwise a peer without a port listens only if it has a security setting, on a free port.',
      ),
      host: host
        .default('127.0.0.1')
        .describe(
          'The host name or IP address to listen on. If it is not a loopback address, security.mode defaults to required.',
        ),
      advertise: advertise
        .optional()
        .describe('The URL at which other peers reach this peer. Default: http:// with host and port.'),
      peers: z
        .array(addressField(checkSeed), { error: 'a list of addresses' })
        .default([])
        .describe(
          'The peers to link to, as URLs, "host:port" or ports on this machine. "dns:name:port" resolves to all A and AAAA records of a name, and "dns+srv:name" to its SRV records. The peer ignores its own address.',
        ),
      allowedHosts: z
        .array(host, { error: 'a list of host names' })
        .default([])
        .describe('Additional host names that clients may send in the Host header. Ports are ignored.'),
      allowedOrigins: z
        .array(origin, { error: 'a list of origins such as "https://app.example"' })
        .default([])
        .describe('The origins of other websites that may use this peer.'),
      ...securityFields,
      dataDir: pathField(
        'The data directory, relative to the config file. Default: .rumeur/<name>.',
      ).optional(),
      ifCopied: enumField(
        COPY_ANSWERS,
        'What the data directory is, if the peer finds that it is a copy. moved: it is current, the original never runs again, and the peer keeps its id. restored: it may be old, and the peer rejoins its cluster with a new id. Default: a peer that has met others refuses to start.',
      ).optional(),
      storage: enumField(
        STORAGES,
        'Where data is stored. With memory, the data lasts only as long as the peer runs.',
      ).default('disk'),
      durability: enumField(
        DURABILITIES,
        'When a write is acknowledged. fsync: once it is on disk. buffered: once the operating system has it. memory: immediately. Default: fsync, or memory if storage is memory.',
      ).optional(),
      temporary: booleanField(
        'Whether this peer may disappear for good, as in an autoscaled application. Other peers never wait for it, dial it or make it a voter.',
      ).default(false),
      handoverTimeoutMs: integerField(
        0,
        HOUR_MS,
        'How long a stopping temporary peer waits until a member has its writes on disk, in milliseconds. It then stops with QUORUM_NOT_REACHED.',
      ).default(20_000),
      labels: labels.optional(),
      buckets: buckets.default({ default: { policy: 'lww' } }),
      backup: backup.optional(),
      connectors: connectors.optional(),
      gossip: gossip.prefault({}),
      leader: leader.prefault({}),
      limits: limits.prefault({}),
      log: log.prefault({}),
    },
    { error: 'an object' },
  )
  .describe('Configuration of a Rumeur peer.');
