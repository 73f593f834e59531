import * as z from 'zod';
import { isHost, isWebOrigin, findUrlProblem } from '../model/base/addresses.js';
import {
  enumField,
  booleanField,
  pathField,
  rangeField,
  section,
  stringField,
  integerField,
} from './field-builders.js';
import { WHOLE_SENTENCE } from './config-errors.js';
import { MAX_VOTERS } from '../protocol/limits.js';
import { callerLimits, securityFields } from './security-schema.js';

const STORAGES = ['disk', 'memory'] as const;
const DURABILITIES = ['fsync', 'buffered', 'memory'] as const;
/** The same names as in `model/policies/policy.ts`, which lies behind this room; a test keeps them equal. */
export const BUCKET_POLICIES = ['lww', 'fww', 'siblings', 'counter', 'set', 'leader'] as const;
const LOG_LEVELS = ['silent', 'fatal', 'error', 'warn', 'info', 'debug', 'trace'] as const;
const LOG_FORMATS = ['pretty', 'json'] as const;

/** Timers are not set for longer. */
const HOUR_MS = 3_600_000;
const DAY_MS = 24 * HOUR_MS;

/** A name stands in lines of output and in paths: no white space, no separators. */
const NAME = /^(?!\.{1,2}$)[^\s\p{Cc}/\\:]{1,64}$/u;
const BUCKET = /^[a-z0-9][a-z0-9_-]{0,63}$/;

const host = z
  .string({ error: 'a host name or an IP address' })
  .refine(isHost, { error: 'a host name or an IP address, without scheme, brackets or port' });

function checkUrl(value: string, context: z.core.$RefinementCtx): void {
  const message = findUrlProblem(value);
  if (message !== undefined)
    context.addIssue({ code: 'custom', message, params: { [WHOLE_SENTENCE]: true } });
}

const ADDRESS = 'a URL, "host:port" or the port of a peer on this machine';
const peerAddress = z.union(
  [z.string({ error: ADDRESS }).superRefine(checkUrl), integerField(1, 65_535, 'A port of this machine.')],
  { error: ADDRESS },
);

const origin = z
  .string({ error: 'an origin such as "https://app.example"' })
  .refine(isWebOrigin, { error: 'an origin such as "https://app.example", without a path' });

const advertise = z.string({ error: 'a URL such as "http://shop.example:3001"' }).superRefine(checkUrl);

const VOTERS = `a list of 1 to ${MAX_VOTERS} addresses`;

const bucket = section(
  {
    policy: enumField(
      BUCKET_POLICIES,
      'What becomes of concurrent writes of a key: lww, the last writer wins; fww, the first write stands and nothing replaces it; siblings, all values are kept until a write resolves them; counter, increments add up; set, keys hold sets of strings, and an add wins over a concurrent remove; leader, there are none, as an elected leader puts all writes into one order.',
    ).default('lww'),
    voters: z
      .array(peerAddress, { error: VOTERS })
      .min(1, { error: VOTERS })
      .max(MAX_VOTERS, { error: VOTERS })
      .optional()
      .describe(
        'With the policy leader: the peers that found the bucket and elect its leader; later the command voters changes them. Default: this peer and its peers, if they are three or five.',
      ),
    forward: booleanField(
      'With the policy leader: whether this peer, while it follows, hands writes to the leader. Default: it refuses them with NOT_LEADER.',
    ).optional(),
  },
  'One bucket.',
);

const buckets = z
  .record(
    z.string().regex(BUCKET, { error: '1 to 64 of a-z, 0-9, _ and -, not starting with _ or -' }),
    bucket,
    { error: 'an object of bucket names' },
  )
  .describe('The buckets by name, each with its conflict policy. The bucket "default" always exists.');

const gossip = section(
  {
    discovery: booleanField(
      'Whether peers tell each other the addresses they know and link to them. Without it a peer links only to what it or an addPeer names, and to who dials it.',
    ).default(true),
    lazyPushIntervalMs: integerField(
      1,
      60_000,
      'How long news is collected before a neighbour is told of it, in milliseconds; then the next one is told, and so on. Whoever lacks something gets it a little later.',
    ).default(100),
    fullMeshMaxPeers: integerField(
      1,
      1024,
      'While no more peers are known, each is linked to every other one; beyond, each keeps a few links and a sample of addresses.',
    ).default(50),
    activeViewSize: integerField(
      2,
      64,
      'Beyond fullMeshMaxPeers, how many links a peer keeps: it dials while it has less than three quarters, and takes half as many more.',
    ).default(8),
    antiEntropyMs: rangeField(
      10,
      HOUR_MS,
      'milliseconds',
      'Shortest and longest pause between two comparisons with a random neighbour, in milliseconds: it doubles while there is nothing to fetch, and each pause is shortened by up to half at random.',
    ).default([1000, 15_000]),
    maxClockDriftMs: integerField(
      1,
      DAY_MS,
      'How far another clock may be ahead before its writes are held back, in milliseconds.',
    ).default(60_000),
    pingMs: integerField(
      10,
      HOUR_MS,
      'A link on which nothing has come for so long is pinged, in milliseconds.',
    ).default(5000),
    pingTimeoutMs: integerField(
      10,
      HOUR_MS,
      'A link from which nothing came for so long is closed, in milliseconds; not below pingMs.',
    ).default(15_000),
    dialBackoffMs: rangeField(
      1,
      HOUR_MS,
      'milliseconds',
      'Wait before an address is dialled again: the first wait and the longest, doubling in between, with jitter, in milliseconds.',
    ).default([200, 15_000]),
    dialTimeoutMs: integerField(
      10,
      HOUR_MS,
      'A dial that has not become a link after so long is given up, in milliseconds.',
    ).default(5000),
    durableWatermarkIntervalMs: integerField(
      10,
      HOUR_MS,
      'How often a peer with a durable store tells the others what is on its disk, when that has changed, in milliseconds: tombstones are dropped when all have told that they hold them.',
    ).default(5000),
    evictAfterMs: integerField(
      1000,
      365 * DAY_MS,
      'A peer that has announced nothing for so long holds back no tombstones any more, in milliseconds; not below durableWatermarkIntervalMs.',
    ).default(7 * DAY_MS),
  },
  'How peers find and follow each other.',
);

const leader = section(
  {
    heartbeatMs: integerField(
      1,
      HOUR_MS,
      'How often a leader with nothing to say tells the voters that it lives, in milliseconds.',
    ).default(100),
    electionTimeoutMs: integerField(
      10,
      HOUR_MS,
      'A voter that has not heard its leader for so long, and by chance up to half as long again, stands for election, in milliseconds; at least twice heartbeatMs.',
    ).default(500),
  },
  'The timing of buckets with a leader; the same at all voters.',
);

const limits = section(
  {
    keyBytes: integerField(1, 1024, 'Longest key, in bytes of UTF-8.').default(1024),
    valueBytes: integerField(
      1,
      8_388_608,
      'Largest value, in bytes of its JSON text; of bytes three quarters of that.',
    ).default(1_048_576),
    valueDepth: integerField(1, 1024, 'Deepest nesting of arrays and objects in a value, in levels.').default(
      256,
    ),
    links: integerField(1, 1024, 'Most links to other peers at a time.').default(64),
    clients: integerField(1, 1_000_000, 'Most Socket.IO clients at a time.').default(1000),
    watchesPerClient: integerField(1, 1_000_000, 'Most watches of one client at a time.').default(1000),
    connectionsPerAddress: integerField(
      1,
      1_000_000,
      'Of a secure peer: most connections from one address at a time; a named proxy has no such bound.',
    ).default(256),
    connectsPerSecond: integerField(
      1,
      1_000_000,
      'Of a secure peer: new connections from one address in a second, twice as many at once; further ones wait.',
    ).default(100),
    failuresPerSecond: integerField(
      1,
      1_000_000,
      'Of a secure peer: failed proofs and wrong tokens from one address in a second, 20 times as many at once; beyond it that address is slowed down.',
    ).default(5),
    ...callerLimits,
    addresses: integerField(1, 1024, 'Most peer addresses remembered.').default(512),
    pendingWrites: integerField(
      1,
      10_000_000,
      'Most writes waiting for the disk; beyond it writes are refused as OVERLOADED.',
    ).default(10_000),
    heapPercent: integerField(
      20,
      75,
      'The share of the JavaScript heap, in percent, at which the peer rejects new keys with MEMORY_FULL. All live memory of the process counts. The peer warns 15 points earlier.',
    ).default(65),
    siblings: integerField(
      1,
      1000,
      'Most concurrent values of a key in a bucket with the policy siblings; a write that would make more is refused as OVERLOADED.',
    ).default(64),
    idempotencyBytes: integerField(
      65_536,
      2 ** 34,
      'Most bytes of idempotency records. One caller gets half at most; beyond its share, new keys are refused as IDEMPOTENCY_LIMIT.',
    ).default(134_217_728),
    deltaChunkBytes: integerField(
      1024,
      1_048_576,
      'Size of one chunk when a peer catches up, in bytes; a single larger entry makes a larger chunk.',
    ).default(131_072),
  },
  'Bounds. At a bound there is a named error or back-pressure, never growth.',
);

const log = section(
  {
    level: enumField(LOG_LEVELS, 'The least important messages that are still logged.').default('info'),
    format: enumField(
      LOG_FORMATS,
      'For people or for machines; default: pretty on a terminal, else json.',
    ).optional(),
  },
  'Logging, to the standard error output.',
);

/** The config file, field by field. Defaults that depend on other fields are filled in by `parseConfig`. */
export const configSchema = z
  .strictObject(
    {
      $schema: z.string({ error: 'text' }).optional().describe('The JSON schema, for editors; ignored.'),
      name: stringField(
        NAME,
        '1 to 64 characters without white space, slashes or colons',
        "What people call this peer; default: the config file's name without .json.",
      ).optional(),
      port: integerField(0, 65_535, 'The TCP port to listen on; 0 lets the system choose.'),
      host: host
        .default('127.0.0.1')
        .describe('The name or address to listen on; off loopback, security.mode defaults to required.'),
      advertise: advertise
        .optional()
        .describe('The URL under which others reach this peer; default: http:// with host and port.'),
      peers: z
        .array(peerAddress, { error: 'a list of addresses' })
        .default([])
        .describe(
          'Peers to link to: URLs, "host:port" or ports of this machine. Its own address is ignored.',
        ),
      allowedHosts: z
        .array(host, { error: 'a list of host names' })
        .default([])
        .describe(
          'Further names in the Host header by which clients may call this peer; ports do not matter.',
        ),
      allowedOrigins: z
        .array(origin, { error: 'a list of origins such as "https://app.example"' })
        .default([])
        .describe('Origins of foreign web pages that may use this peer.'),
      ...securityFields,
      dataDir: pathField(
        'Where the data lives; default: .rumeur/<name>. Relative to the config file.',
      ).optional(),
      storage: enumField(
        STORAGES,
        'Where data is kept: on disk, or in memory, as long as the peer runs.',
      ).default('disk'),
      durability: enumField(
        DURABILITIES,
        'When a write is acknowledged: on disk, handed to the operating system, or in memory; default: fsync, with storage memory: memory.',
      ).optional(),
      buckets: buckets.default({ default: { policy: 'lww' } }),
      gossip: gossip.prefault({}),
      leader: leader.prefault({}),
      limits: limits.prefault({}),
      log: log.prefault({}),
    },
    { error: 'an object' },
  )
  .describe('Configuration of a Rumeur peer.');
