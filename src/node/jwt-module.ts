import type { Config, JwtConfig } from '../config/config.js';
import type { TableRegistry } from '../model/base/table-registry.js';
import type { SecurityHooks } from '../security/credentials.js';
import { JwtKeys } from '../security/jwt/jwt-keys.js';
import { JwtVerifier } from '../services/auth/jwt-verifier.js';
import { createFileSource, createServerSource } from '../security/jwt/key-sources.js';
import { getKeyFilePaths } from '../security/key-files.js';
import { TokenRefreshers } from '../server/socketio/token-refresher.js';
import { JwtPrincipals } from '../services/auth/jwt-principals.js';

/** The components that accept JWTs. A peer without `security.jwt` loads neither this module nor `jose`. */
export interface JwtModule {
  readonly keys: JwtKeys;
  readonly principals: JwtPrincipals;
  readonly refreshers: TokenRefreshers;
  registerTables(tables: TableRegistry): void;
  close(): Promise<void>;
}

/** It does not wait for a key server. @throws RumeurError `CONFIG_INVALID` if the key file is unusable */
export async function openJwtModule(
  config: Config,
  jwtConfig: JwtConfig,
  { clock, onLog }: SecurityHooks,
): Promise<JwtModule> {
  const { keyFile = '', jwksUrl } = jwtConfig;
  const copyPath = getKeyFilePaths(config.dataDir).jwks;
  const source = jwksUrl === undefined ? createFileSource(keyFile) : createServerSource(jwksUrl, copyPath);
  const keys = new JwtKeys(source, await source.loadInitial(), onLog);
  const verifier = new JwtVerifier(jwtConfig, keys, clock);
  const principals = new JwtPrincipals(config, jwtConfig, verifier);
  const refreshers = new TokenRefreshers(verifier, clock);
  return {
    keys,
    principals,
    refreshers,
    registerTables: (tables) => {
      for (const component of [verifier, principals, refreshers]) component.registerTables(tables);
    },
    close: () => {
      principals.close();
      refreshers.close();
      return keys.close();
    },
  };
}
