import { describe, expect, test } from '@jest/globals';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { parseConfig } from '../../../src/config/config.ts';
import { configFromEnv, loadConfig } from '../../../src/config/load-config.ts';

/** Returns the code, message and hint of the error that `action` throws, or an empty string. */
function describeThrown(action: () => unknown): string {
  try {
    action();
    return '';
  } catch (thrown) {
    const { code, message, hint } = thrown as Record<string, string>;
    return `${code} ${message}; ${hint}`;
  }
}

describe('configFromEnv', () => {
  test('reads the variables of an env file as people save it', () => {
    const config = configFromEnv({
      '\uFEFFRUMEUR_PORT': '"3001"',
      RUMEUR_NAME: 'shop\r',
      RUMEUR_TEMPORARY: 'TRUE',
      RUMEUR_LOG_LEVEL: ' Warn ',
    });
    expect(config).toEqual({ port: 3001, name: 'shop', temporary: true, log: { level: 'warn' } });
  });

  test.each([
    ['\uFFFD\uFFFDR', '', 'an env file in UTF-16'],
    ['RUMEUR_DATA_DIR', '/data\r', 'without quotes or spaces'],
    ['rumeur_security_mode', 'required', 'did you mean RUMEUR_SECURITY_MODE?'],
  ])('refuses the variable %j with the value %j', (name, value, message) => {
    expect(describeThrown(() => configFromEnv({ PORT: '1', [name]: value }))).toContain(message);
  });

  test('reads every type of field from the variable named after its path', () => {
    const config = configFromEnv({
      RUMEUR_PORT: '3001',
      RUMEUR_NAME: '42',
      RUMEUR_DATA_DIR: '/data',
      RUMEUR_SECURITY_MODE: 'off',
      RUMEUR_PEERS: 'shop2:3001, 3002,',
      RUMEUR_GOSSIP_ANTI_ENTROPY_MS: '500,2000',
      RUMEUR_GOSSIP_MAX_CLOCK_DRIFT_MS: '50',
      RUMEUR_LOG_LEVEL: 'warn',
      RUMEUR_BUCKETS: '{"carts":{"policy":"siblings"}}',
      RUMEUR_ADVERTISE: '',
      HOME: '/root',
    });
    expect(config).toEqual({
      port: 3001,
      name: '42',
      dataDir: '/data',
      security: { mode: 'off' },
      peers: ['shop2:3001', 3002],
      gossip: { antiEntropyMs: [500, 2000], maxClockDriftMs: 50 },
      log: { level: 'warn' },
      buckets: { carts: { policy: 'siblings' } },
    });
    expect(parseConfig(config).peers).toEqual(['http://shop2:3001', 'http://127.0.0.1:3002']);
  });

  test('falls back to PORT, NODE_ID and PEERS', () => {
    const common = { PORT: '8080', NODE_ID: 'shop1', PEERS: 'shop2:3001' };
    expect(configFromEnv(common)).toEqual({ port: 8080, name: 'shop1', peers: ['shop2:3001'] });
    expect(configFromEnv({ ...common, RUMEUR_PORT: '3001', RUMEUR_NAME: '' })).toMatchObject({
      port: 3001,
      name: 'shop1',
    });
  });

  test.each(['RUMEUR_GOSSIP_DIAL_TIMEOUT_MS', 'RUMEUR_LIMITS_KEY_BYTES', 'RUMEUR_LEADER_HEARTBEAT'])(
    'refuses the unknown setting %s',
    (variable) => {
      const message = describeThrown(() => configFromEnv({ PORT: '1', [variable]: '100' }));
      expect(message).toContain(`CONFIG_INVALID the environment: ${variable}: unknown variable`);
    },
  );

  test('names all invalid or missing variables in one error', () => {
    const message = describeThrown(() =>
      configFromEnv({
        NODE_ID: 'a b',
        RUMEUR_PEERS: 'shop:3001,shop',
        RUMEUR_GOSSIP_MAX_CLOCK_DRIFT_MS: '5s',
      }),
    );
    expect(message).toContain('CONFIG_INVALID the environment: 4 problems');
    expect(message).toContain('RUMEUR_PORT: missing, expected an integer');
    expect(message).toContain('NODE_ID: found "a b"');
    expect(message).toContain('RUMEUR_PEERS[1]: "shop" is not a valid peer address');
    expect(message).toContain('RUMEUR_GOSSIP_MAX_CLOCK_DRIFT_MS: found "5s"');
    const conflict = describeThrown(() =>
      configFromEnv({ PORT: '1', RUMEUR_TRUSTED_PROXIES: '::1', RUMEUR_SECURITY_MODE: 'off' }),
    );
    expect(conflict).toMatch(/RUMEUR_SECURITY_MODE: found "off".* with trustedProxies; change the mode/);
  });

  function collectWarnings(name: string): string[] {
    const warnings: string[] = [];
    const config = configFromEnv({ PORT: '1', [name]: 'x' }, (message) => warnings.push(message));
    expect(config).toEqual({
      port: 1,
    });
    return warnings;
  }

  test.each([
    'VERSION',
    'TOKEN',
    'HOME',
    'IMAGE',
    'ENV',
    'NODE',
    'URL',
    'TAG',
    'USER',
    'ROOT',
    'PATH',
    'BACKUP_SCRIPT',
    'CLUSTER_SIZE',
  ])('ignores the unrelated variable RUMEUR_%s', (name) =>
    expect(collectWarnings(`RUMEUR_${name}`)).toEqual([]),
  );

  test.each([
    ['PROT', 'PORT'],
    ['PEER', 'PEERS'],
    ['log_level', 'LOG_LEVEL'],
    ['HANDOVER_TIMEOUT', 'HANDOVER_TIMEOUT_MS'],
    ['TOKENFILE', 'TOKEN_FILE'],
  ])('warns that RUMEUR_%s is probably RUMEUR_%s', (typo, intended) => {
    expect(collectWarnings(`RUMEUR_${typo}`)).toEqual([
      `ignoring the unknown variable RUMEUR_${typo}; did you mean RUMEUR_${intended}?`,
    ]);
  });

  test.each([
    ['DATADIR', 'DATA_DIR'],
    ['SECURITY_MOD', 'SECURITY_MODE'],
    ['CLUSTER_SECRET', 'CLUSTER_SECRET_FILE'],
    ['TLS_CERTFILE', 'TLS_CERT_FILE'],
    ['BACKUP_TOO', 'BACKUP_TO'],
  ])('refuses RUMEUR_%s, because ignoring it could expose or lose data', (typo, intended) => {
    expect(() => collectWarnings(`RUMEUR_${typo}`)).toThrow(`did you mean RUMEUR_${intended}?`);
  });

  test('reads the cluster name and the secret file', () => {
    const { cluster } = configFromEnv({ PORT: '1', RUMEUR_CLUSTER: '7', RUMEUR_CLUSTER_SECRET_FILE: 's' });
    expect(cluster).toEqual({ name: '7', secretFile: 's' });
  });

  test('ignores the variables that Kubernetes sets for a service named rumeur', () => {
    const service = {
      RUMEUR_SERVICE_HOST: '10.0.0.1',
      RUMEUR_SERVICE_PORT: '3001',
      RUMEUR_SERVICE_PORT_HTTP: '3001',
      RUMEUR_PORT: 'tcp://10.0.0.1:3001',
      RUMEUR_PORT_3001_TCP: 'tcp://10.0.0.1:3001',
      RUMEUR_PORT_3001_TCP_PROTO: 'tcp',
      RUMEUR_PEERS_SERVICE_HOST: '10.0.0.2',
      RUMEUR_PEERS_PORT: 'tcp://10.0.0.2:3001',
    };
    expect(configFromEnv({ ...service, PORT: '3001' })).toEqual({ port: 3001 });
  });
});

test('overrides single fields of a config file, and ignores generic variables such as PORT', async () => {
  const folder = mkdtempSync(join(tmpdir(), 'rumeur-env-'));
  const file = join(folder, 'shop.json');
  writeFileSync(file, JSON.stringify({ port: 3001, gossip: { activeViewSize: 4, maxClockDriftMs: 10 } }));
  const variables = { RUMEUR_GOSSIP_MAX_CLOCK_DRIFT_MS: '20', PORT: '8080', NODE_ID: 'other' };
  const config = await loadConfig(file, undefined, variables);
  expect(config).toMatchObject({
    port: 3001,
    name: 'shop',
    gossip: { activeViewSize: 4, maxClockDriftMs: 20 },
  });
  await expect(loadConfig(file, undefined, { RUMEUR_PORT: 'x' })).rejects.toThrow(
    /shop\.json: RUMEUR_PORT: found "x"/,
  );
  rmSync(folder, { recursive: true });
});
