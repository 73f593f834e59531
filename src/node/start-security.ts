/** Decides whether a starting peer is secure. See "What each mode protects against" in SECURITY.md. */
import { existsSync } from 'node:fs';
import { stat } from 'node:fs/promises';
import { join, sep } from 'node:path';
import { configError } from '../config/config-errors.ts';
import type { Config } from '../config/config.ts';
import { IN_MEMORY_DIRECTORY } from '../config/load-config.ts';
import { isSecure } from '../config/security-mode.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { AdvertisedAddress } from '../net/advertised-address.ts';
import type { SecurityHooks } from '../security/credentials.ts';
import { getKeyFilePaths } from '../security/key-files.ts';
import type { EmbeddedConfig } from './embedded-config.ts';
import type { SecurityModule } from './security-module.ts';

const SHARED_SERVER_HINT =
  'give all peers the same cluster.secretFile, or set security.mode to "required" and join by invitation. Set it to "off" only if every visitor of the server may read and write';
const LOST_SECURITY_HINT =
  'set security.mode to "required", or restore what made the peer secure, such as cluster.secretFile or a shared server. To serve the data without credentials, set it to "off"';

interface SecurityOptions extends SecurityHooks {
  readonly ownAddress: AdvertisedAddress;
  /** Whether the peer uses the application's server. */
  readonly isAttached: boolean;
}

/**
 * Returns `undefined` if security is off. Otherwise `keyring.config` is the config that applies. Call it before
 * the peer listens or dials.
 * @throws RumeurError `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED`
 */
export async function startSecurity(
  config: EmbeddedConfig,
  options: SecurityOptions,
): Promise<SecurityModule | undefined> {
  if (isSecure(config)) return loadSecurity(config, options);
  if (config.security.mode === 'off') return undefined;
  if (options.isAttached) return secureSharedServer(config, options);
  if (!(await wasSecure(config))) return undefined;
  const exposesNothing = config.isDialOnly === true && config.peers.length === 0;
  // It stays secure, because it still dials the addresses in its store and those of `addPeer`.
  if (exposesNothing) return loadSecurity(requireSecurity(config), options);
  throw new RumeurError(
    'CONFIG_INVALID',
    `the peer in ${config.dataDir} has run in secure mode, but this config does not turn security on`,
    { hint: LOST_SECURITY_HINT },
  );
}

const requireSecurity = (config: Config): Config => ({
  ...config,
  security: { ...config.security, mode: 'required' },
});

async function loadSecurity(config: Config, options: SecurityOptions): Promise<SecurityModule> {
  const { ownAddress, clock, onLog } = options;
  const { openSecurityModule } = await import('./security-module.ts');
  return openSecurityModule(config, ownAddress, { clock, onLog });
}

/** A proxy on the same machine makes each visitor a local caller, so a shared server is secure by default. */
async function secureSharedServer(
  config: Config,
  options: SecurityOptions,
): Promise<SecurityModule | undefined> {
  if (config.peers.length > 0) {
    const text =
      'a peer on a shared HTTP server links only to peers with a credential, but the config has none';
    throw configError('the config', [{ path: ['peers'], text, hint: SHARED_SERVER_HINT }]);
  }
  try {
    return await loadSecurity(requireSecurity(config), options);
  } catch (thrown) {
    if (await wasSecure(config)) throw thrown;
    // The program itself needs no keys, for example in memory on a read-only disk. The server refuses all callers.
    const { message, hint } = toRumeurError(thrown);
    options.onLog({
      level: 'warn',
      event: 'security-unavailable',
      message: `this peer refuses every request, because it cannot check credentials: ${message}`,
      fields: { hint },
    });
    return undefined;
  }
}

async function wasSecure({ dataDir, storage, port, temporary }: Config): Promise<boolean> {
  const isInMemory = storage === 'memory';
  const isUnnamed = port === 0 && dataDir.endsWith(join(sep, IN_MEMORY_DIRECTORY));
  // Unrelated peers share that directory, and none of them has data or an address to protect.
  if (isInMemory && isUnnamed) return false;
  const { key, trustStore } = getKeyFilePaths(dataDir);
  // These peers sign no trust record when they start.
  if (isInMemory || temporary) return existsSync(key);
  // The command `fingerprint` also creates a key, but no record.
  const records = await stat(trustStore).catch(() => undefined);
  return records !== undefined && records.size > 0;
}
