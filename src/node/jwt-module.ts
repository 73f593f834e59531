import type { Config, JwtConfig } from '../config/config.ts';
import type { TableRegistry } from '../model/base/table-registry.ts';
import type { SecurityHooks } from '../security/credentials.ts';
import { JwtKeys } from '../security/jwt/jwt-keys.ts';
import { JwtVerifier } from '../services/auth/jwt-verifier.ts';
import { createFileSource, createServerSource } from '../security/jwt/key-sources.ts';
import { getKeyFilePaths } from '../security/key-files.ts';
import { TokenRefreshers } from '../server/socketio/token-refresher.ts';
import { JwtPrincipals } from '../services/auth/jwt-principals.ts';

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
