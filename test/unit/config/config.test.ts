import { describe, expect, test } from '@jest/globals';
import { RumeurError } from '../../../src/model/base/errors.ts';
import { BUCKET_POLICIES } from '../../../src/config/schema.ts';
import { parseConfig } from '../../../src/config/config.ts';
import { isBucketName } from '../../../src/model/base/ids.ts';
import { POLICIES } from '../../../src/model/policies/policy.ts';
import { MAX_VALUE_BYTES } from '../../../src/protocol/limits.ts';

function getConfigError(input: unknown): RumeurError {
  try {
    parseConfig(input, 'c.json');
  } catch (thrown) {
    if (thrown instanceof RumeurError) return thrown;
    throw thrown;
  }
  throw new Error(`accepted ${JSON.stringify(input)}`);
}

describe('defaults', () => {
  test('requires only a port', () => {
    expect(parseConfig({ port: 3001 })).toEqual({
      name: 'peer-3001',
      port: 3001,
      host: '127.0.0.1',
      advertise: undefined,
      peers: [],
      allowedHosts: [],
      allowedOrigins: [],
      dataDir: '.rumeur/peer-3001',
      storage: 'disk',
      temporary: false,
      handoverTimeoutMs: 20_000,
      durability: 'fsync',
      cluster: { name: 'rumeur' },
      security: { mode: undefined, trustedPeers: [], anonymousGrants: [] },
      trustedProxies: [],
      audit: { level: 'writes', files: 8 },
      tls: {},
      buckets: { default: { policy: 'lww' } },
      gossip: {
        discovery: true,
        fullMeshMaxPeers: 12,
        activeViewSize: 5,
        antiEntropyMs: [1000, 15000],
        maxClockDriftMs: 60000,
        pingMs: 5000,
        pingTimeoutMs: 15000,
        dialBackoffMs: [200, 15000],
        durableWatermarkIntervalMs: 5000,
        evictAfterMs: 604_800_000,
      },
      leader: { heartbeatMs: 100, electionTimeoutMs: 500 },
      limits: {
        valueBytes: 8388608,
        valueDepth: 256,
        links: 256,
        clients: 1000,
        connectionsPerAddress: 256,
        connectsPerSecond: 100,
        failuresPerSecond: 5,
        token: {
          operationsPerSecond: 100_000,
          bytesPerSecond: 2 ** 28,
          watches: 10_000,
          connections: 512,
          pendingRequests: 2500,
        },
        subject: {
          operationsPerSecond: 1000,
          bytesPerSecond: 2 ** 22,
          watches: 32,
          connections: 32,
          pendingRequests: 250,
          storedKeys: 10_000,
          storedBytes: 2 ** 24,
        },
        anonymous: {
          operationsPerSecond: 100,
          bytesPerSecond: 2 ** 20,
          watches: 32,
          connections: 32,
          pendingRequests: 100,
        },
        watchesPerClient: 10_000,
        valueCacheBytes: 2 ** 24,
        pendingWrites: 10000,
        heapPercent: 65,
        siblings: 64,
        idempotencyBytes: 134217728,
      },
      log: { level: 'info', format: undefined, writes: false, slowCallMs: 100 },
    });
  });

  test('converts all three peer address forms to canonical URLs without duplicates', () => {
    const { peers } = parseConfig({
      port: 1,
      peers: ['localhost:3002', 'http://127.0.0.1:3003', 3004, '3003'],
    });
    expect(peers).toEqual(['http://localhost:3002', 'http://127.0.0.1:3003', 'http://127.0.0.1:3004']);
  });

  test('keeps the other defaults of a section when one field is set', () => {
    const config = parseConfig({ port: 1, gossip: { discovery: false }, limits: { links: 2 }, log: {} });
    expect(config.gossip).toMatchObject({ discovery: false, pingMs: 5000 });
    expect(config.limits).toMatchObject({ links: 2, clients: 1000 });
  });

  test('defaults to memory durability for memory storage, and always adds the bucket "default"', () => {
    const config = parseConfig({ port: 1, storage: 'memory', buckets: { stock: {} } });
    expect(config.durability).toBe('memory');
    expect(config.buckets).toEqual({ default: { policy: 'lww' }, stock: { policy: 'lww' } });
  });

  test('takes the name from the config, then from the file name, then from the port', () => {
    expect(parseConfig({ port: 5, name: 'a' }, 'x', 'file').dataDir).toBe('.rumeur/a');
    expect(parseConfig({ port: 5 }, 'x', 'file').name).toBe('file');
    expect(parseConfig({ port: 0 }).name).toBe('peer');
  });

  test.each([
    [{}, undefined],
    [{ host: '0.0.0.0' }, 'required'],
    [{ host: '::' }, 'required'],
    [{ host: '192.168.1.7' }, 'required'],
    [{ host: 'shop.example' }, 'required'],
    [{ host: '::', security: { mode: 'off' } }, 'off'],
    [{ security: { mode: 'permissive' }, cluster: { secretFile: 's' } }, 'permissive'],
    [{ cluster: { secretFile: 's' } }, 'required'],
    [{ security: { trustedPeers: ['a'.repeat(43)] } }, 'required'],
    [{ security: { anonymousGrants: ['read *:*'] } }, 'required'],
    [{ trustedProxies: ['::1'] }, 'required'],
    [{ tls: { caFile: 'ca' } }, 'required'],
  ])('resolves the fields %j to the security mode %s, even if the config is parsed twice', (fields, mode) => {
    const config = parseConfig({ port: 1, ...fields });
    expect(config.security.mode).toEqual(mode);
    expect(parseConfig(config)).toEqual(config);
  });

  test('accepts $schema, and accepts a non-loopback host when security is off', () => {
    const exposed = parseConfig({ $schema: './s.json', port: 1, host: '0.0.0.0', security: { mode: 'off' } });
    expect(exposed.host).toBe('0.0.0.0');
    for (const host of ['127.0.0.1', '127.3.2.1', 'localhost', '::1']) {
      expect(parseConfig({ port: 1, host }).host).toBe(host);
    }
  });
});

/**
 * Invalid configs. Each row contains a field, its invalid value, the path that the error reports, and a
 * pattern for the error message.
 */
const INVALID_FIELDS: readonly [string, unknown, string, RegExp][] = [
  ['$schema', 1, '$schema', /found 1, expected a string/],
  ['name', 'a b', 'name', /found "a b", expected 1 to 64 characters/],
  ['name', '', 'name', /expected 1 to 64 characters/],
  ['name', '..', 'name', /expected 1 to 64 characters/],
  ['port', '3001', 'port', /found "3001", expected an integer from 0 to 65,535/],
  ['port', 65536, 'port', /found 65536/],
  ['port', 1.5, 'port', /found 1.5/],
  ['port', -1, 'port', /found -1/],
  ['port', null, 'port', /found null/],
  ['host', 7, 'host', /a host name/],
  ['host', 'http://localhost', 'host', /without scheme/],
  ['security', { trustedPeers: ['abc'] }, 'security.trustedPeers[0]', /a fingerprint/],
  ['trustedProxies', ['0.0.0.0/0'], 'trustedProxies[0]', /an IP address, or a range/],
  ['tls', { certFile: 'a' }, 'tls', /expected both/],
  ['cluster', { secretfile: 'a' }, 'cluster.secretfile', /did you mean secretFile/],
  ['buckets', { 'rumeur-trust': {} }, 'buckets.rumeur-trust', /which is reserved/],
  ['advertise', 'ftp://x:1', 'advertise', /ftp/],
  ['advertise', 5, 'advertise', /found 5, expected a URL/],
  ['peers', 'localhost:1', 'peers', /expected a list/],
  ['peers', ['localhost'], 'peers[0]', /no port/],
  ['peers', [3001, true], 'peers[1]', /found true, expected a URL/],
  ['peers', [70000], 'peers[0]', /from 1 to 65,535/],
  ['allowedHosts', ['a b'], 'allowedHosts[0]', /a host name/],
  ['allowedOrigins', ['app.example'], 'allowedOrigins[0]', /an origin/],
  ['allowedOrigins', ['https://app.example/'], 'allowedOrigins[0]', /without a path/],
  ['security', { mode: 'on' }, 'security.mode', /one of "off", "permissive", "required"/],
  ['dataDir', '', 'dataDir', /a path/],
  ['storage', 'sqlite', 'storage', /found "sqlite", expected one of "disk", "memory"/],
  ['durability', 'disk', 'durability', /one of "fsync", "buffered", "memory"/],
  ['cluster', '', 'cluster', /1 to 64/],
  ['cluster', 'x'.repeat(65), 'cluster', /1 to 64/],
  ['buckets', [], 'buckets', /an object of bucket names/],
  ['buckets', { Stock: {} }, 'buckets.Stock', /1 to 64 characters from a-z/],
  [
    'buckets',
    { stock: { policy: 'last' } },
    'buckets.stock.policy',
    /found "last", expected one of "lww", "fww", "siblings", "counter", "set"/,
  ],
  ['buckets', { stock: { polcy: 'lww' } }, 'buckets.stock.polcy', /did you mean policy\?/],
  ['buckets', JSON.parse('{"__proto__": {}}'), 'buckets.__proto__', /expected 1 to 64 characters/],
  ['gossip', true, 'gossip', /found true, expected an object/],
  ['gossip', { discovery: 1 }, 'gossip.discovery', /true or false/],
  ['gossip', { antiEntropyMs: 5 }, 'gossip.antiEntropyMs', /a list of two integers/],
  ['gossip', { antiEntropyMs: [1000] }, 'gossip.antiEntropyMs', /a list of two integers/],
  ['gossip', { antiEntropyMs: [1000, 'x'] }, 'gossip.antiEntropyMs[1]', /found "x", expected an integer/],
  ['gossip', { antiEntropyMs: [2000, 1000] }, 'gossip.antiEntropyMs', /the minimum first/],
  ['gossip', { maxClockDriftMs: 0 }, 'gossip.maxClockDriftMs', /an integer from 1 to/],
  ['gossip', { pingMs: 1 }, 'gossip.pingMs', /an integer from 10 to/],
  ['gossip', { pingTimeoutMs: 4000 }, 'gossip.pingTimeoutMs', /at least pingMs, which is 5000/],
  ['gossip', { pingTimeoutMs: '1' }, 'gossip.pingTimeoutMs', /an integer/],
  ['gossip', { dialBackoffMs: [0, 1] }, 'gossip.dialBackoffMs[0]', /an integer from 1 to/],
  ['gossip', { dialTimeoutMs: 1024 }, 'gossip.dialTimeoutMs', /unknown field/],
  ['gossip', { durableWatermarkIntervalMs: 0 }, 'gossip.durableWatermarkIntervalMs', /an integer from 10 to/],
  [
    'gossip',
    { evictAfterMs: 4000 },
    'gossip.evictAfterMs',
    /at least durableWatermarkIntervalMs, which is 5000/,
  ],
  ['gossip', { evictAfterMs: 32e9 }, 'gossip.evictAfterMs', /from 1,000 to 31,536,000,000/],
  ['gossip', { discover: true }, 'gossip.discover', /did you mean discovery\?/],
  ['limits', { keyBytes: 1024 }, 'limits.keyBytes', /unknown field/],
  ['limits', { valueBytes: 9e6 }, 'limits.valueBytes', /from 1 to 8,388,608/],
  ['gossip', { activeViewSize: 2 }, 'gossip.activeViewSize', /an integer/],
  ['limits', { valueDepth: 0 }, 'limits.valueDepth', /an integer/],
  ['limits', { links: 0 }, 'limits.links', /an integer/],
  ['limits', { clients: '1' }, 'limits.clients', /an integer/],
  ['limits', { watchesPerClient: null }, 'limits.watchesPerClient', /an integer/],
  ['limits', { addresses: 1024 }, 'limits.addresses', /unknown field/],
  ['limits', { pendingWrites: -5 }, 'limits.pendingWrites', /an integer/],
  ['limits', { siblings: 0 }, 'limits.siblings', /from 1 to 1,000/],
  ['limits', { deltaChunkBytes: 1024 }, 'limits.deltaChunkBytes', /unknown field/],
  ['log', { level: 'loud' }, 'log.level', /one of "silent"/],
  ['log', { format: 'xml' }, 'log.format', /one of "pretty", "json"/],
  ['gosip', {}, 'gosip', /unknown field; did you mean gossip\?/],
  ['colour', 'red', 'colour', /unknown field; valid fields: .*cluster/],
  ['__proto__x', 1, '__proto__x', /unknown field/],
];

describe('invalid fields', () => {
  test.each(INVALID_FIELDS)('rejects %s: %j', (field, value, path, text) => {
    const { code, message } = getConfigError({ port: 3001, [field]: value });
    expect(code).toBe('CONFIG_INVALID');
    expect(message.split('\n')).toHaveLength(1);
    expect(message.startsWith(`c.json: ${path}: `)).toBe(true);
    expect(message).toMatch(text);
  });

  test.each([[null], [[]], ['x'], [7], [undefined]])('rejects %j as a config', (input) => {
    expect(getConfigError(input).message).toMatch(/expected an object$/);
  });

  test('reports __proto__ as an unknown field', () => {
    expect(getConfigError(JSON.parse('{"port": 1, "__proto__": {"port": 2}}')).message).toMatch(
      /__proto__: unknown field/,
    );
  });

  test.each([
    [{ closed: true }, 'closed: unknown field'],
    [{ insecure: true }, 'insecure: unknown field'],
    [{ trust: [] }, 'trust: unknown field'],
    [{ public: [] }, 'public: unknown field'],
    [{ proxies: [] }, 'proxies: unknown field'],
    [{ gossip: { lazyMs: 100 } }, 'gossip.lazyMs: unknown field'],
    [{ gossip: { announceMs: 5000 } }, 'gossip.announceMs: unknown field'],
    [{ gossip: { meshPeers: 50 } }, 'gossip.meshPeers: unknown field'],
    [{ gossip: { degree: 8 } }, 'gossip.degree: unknown field'],
    [{ durability: 'flushed' }, 'durability: found "flushed", expected one of'],
    [{ durability: 'committed' }, 'durability: found "committed", expected one of'],
  ])('rejects the obsolete name in %j', (fields, text) => {
    expect(getConfigError({ port: 1, ...fields }).message).toContain(`c.json: ${text}`);
  });

  test('reports a missing port', () => {
    expect(getConfigError({}).message).toBe('c.json: port: missing, expected an integer from 0 to 65,535');
  });

  test('rejects disk durability if storage is in memory, and rejects tls if security is off', () => {
    const storage = getConfigError({ port: 1, storage: 'memory', durability: 'fsync' });
    expect(storage.message).toBe(
      'c.json: durability: found "fsync", expected "memory" with storage "memory"',
    );
    expect(getConfigError({ port: 1, security: { mode: 'off' }, tls: { caFile: 'ca' } }).hint).toMatch(
      /remove tls/,
    );
  });

  test('reports all problems at once, one per line', () => {
    const { message } = getConfigError({ port: 'x', gosip: 1, host: '[::]', limits: { links: 0 } });
    const [first, ...lines] = message.split('\n');
    expect(first).toBe('c.json: 4 problems');
    const paths = lines.map((line) => line.split(': ')[0]);
    expect(paths.sort()).toEqual(['  gosip', '  host', '  limits.links', '  port']);
  });

  test('truncates a long value in the message', () => {
    expect(getConfigError({ port: 'x'.repeat(5000) }).message.length).toBeLessThan(200);
  });
});

describe('consistency with the model and the protocol', () => {
  test('lists the same policies as the model', () => expect(BUCKET_POLICIES).toEqual(POLICIES));

  test('allows limits up to those of the protocol', () => {
    const maxLimits = { valueBytes: MAX_VALUE_BYTES };
    expect(parseConfig({ port: 1, limits: maxLimits }).limits).toMatchObject(maxLimits);
    for (const [name, value] of Object.entries(maxLimits)) {
      expect(getConfigError({ port: 1, limits: { [name]: value + 1 } }).message).toContain(`limits.${name}`);
    }
  });

  test.each(['a', '0', 'a-b_c', 'a'.repeat(64), 'a'.repeat(65), '-a', '_a', 'A', '', 'a b', 'é'])(
    'agrees with isBucketName about %j',
    (name) => {
      let accepted: boolean;
      try {
        const { buckets } = parseConfig({ port: 1, buckets: { [name]: {} } });
        accepted = name in buckets;
      } catch {
        accepted = false;
      }
      expect(accepted).toBe(isBucketName(name));
    },
  );
});
