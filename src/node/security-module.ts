import type { RequestListener } from 'node:http';
import type { Logger } from 'pino';
import type { Config } from '../config/config.ts';
import type { AdvertisedAddress } from '../net/advertised-address.ts';
import type { SecureChannelProvider } from '../net/secure-channel-provider.ts';
import type { SecurityHooks } from '../security/credentials.ts';
import { Keyring } from '../security/keyring.ts';
import { checkChannelBinding } from '../security/inbound-tls.ts';
import { PeerAuthenticator } from '../security/peer-authenticator.ts';
import { Admissions } from '../services/cluster/admissions.ts';
import { SecureListener } from '../security/secure-listener.ts';
import { createMembershipHandler } from '../security/server-verification/membership-handler.ts';
import { AuditLog } from '../services/auth/audit-log.ts';
import { SocketAuthMiddleware } from '../server/socketio/auth-middleware.ts';
import { HttpAuthPlugin } from '../server/http/auth/auth-plugin.ts';
import { Tokens } from '../services/auth/tokens.ts';
import { Authenticator } from '../services/auth/authenticator.ts';
import type { TableRegistry } from '../model/base/table-registry.ts';
import { type CommandLine, reportConsoleLogin } from './report-console-login.ts';
import type { JwtModule } from './jwt-module.ts';
import { lockDirectory } from '../storage/lock/directory-lock.ts';

/** The components of a secure peer. A peer with security off never loads this module. */
export interface SecurityModule {
  readonly keyring: Keyring;
  readonly secureListener: SecureListener;
  readonly secureChannels: SecureChannelProvider;
  readonly admissions: Admissions;
  readonly tokens: Tokens;
  /** Present if the config has `security.jwt`. */
  readonly jwtKeys: JwtModule['keys'] | undefined;
  readonly refusalCounts: ReadonlyMap<string, number>;
  readonly throttled: Authenticator['throttled'];
  readonly httpAuth: HttpAuthPlugin;
  readonly socketAuth: SocketAuthMiddleware;
  readonly serveMembershipProof: RequestListener;
  /** The services are created after this module. */
  useCatchUp(catchUp: Authenticator['catchUp']): void;
  registerTables(tables: TableRegistry): void;
  reportConsoleLogin(logger: Logger, port: number | undefined, commandLine: CommandLine | undefined): void;
  close(): Promise<void>;
}

async function openJwtIfConfigured(config: Config, hooks: SecurityHooks): Promise<JwtModule | undefined> {
  if (!config.security.jwt) return undefined;
  const { openJwtModule } = await import('./jwt-module.ts');
  return openJwtModule(config, config.security.jwt, hooks);
}

/** @throws RumeurError `CONFIG_INVALID`, `DISK_FULL`, `DISK_FAILED` */
export async function openSecurityModule(
  config: Config,
  ownAddress: AdvertisedAddress,
  hooks: SecurityHooks,
): Promise<SecurityModule> {
  checkChannelBinding(
    'a secure peer',
    'run the peer on Node.js or Bun, and connect to it with rumeur/client',
  );
  const audit = new AuditLog(config, hooks);
  const keyring = await Keyring.open(config, {
    ...hooks,
    onLog: (event) => {
      audit.recordLogEvent(event);
      hooks.onLog(event);
    },
  });
  const jwt = await openJwtIfConfigured(config, hooks).catch(async (error: unknown) => {
    await Promise.all([keyring.close(), audit.close()]);
    throw error;
  });
  // A store on disk holds this lock itself. It shows `reset` that the keys are in use. Peers in memory may
  // share their keys, so a refused lock does not stop one.
  const isInMemory = config.storage === 'memory';
  const lock = isInMemory ? await lockDirectory(config.dataDir).catch(() => undefined) : undefined;
  const secureListener = new SecureListener(config, keyring.credentials);
  const getUnadvertisedPort = (): number | undefined => {
    if (ownAddress.advertisedUrl !== null) return undefined;
    // The port is 0 until the server listens.
    return ownAddress.port > 0 ? ownAddress.port : undefined;
  };
  const peerAuthenticator = new PeerAuthenticator(keyring, secureListener, getUnadvertisedPort);
  const authenticator = new Authenticator(keyring, secureListener, audit, jwt?.principals);
  const admissionLimits = {
    clients: config.limits.clients,
    tokenBytes: config.security.jwt?.tokenBytes ?? 0,
  };
  return {
    keyring,
    secureListener,
    secureChannels: peerAuthenticator,
    admissions: new Admissions(keyring, ownAddress),
    tokens: new Tokens(keyring),
    jwtKeys: jwt?.keys,
    refusalCounts: audit.refusalCounts,
    throttled: authenticator.throttled,
    httpAuth: new HttpAuthPlugin(authenticator),
    socketAuth: new SocketAuthMiddleware(authenticator, admissionLimits, jwt?.refreshers),
    serveMembershipProof: createMembershipHandler(keyring, secureListener),
    useCatchUp: (catchUp) => {
      authenticator.catchUp = catchUp;
    },
    registerTables: (tables) => {
      jwt?.registerTables(tables);
      authenticator.registerTables(tables);
      secureListener.rateLimiter.registerTables(tables);
    },
    reportConsoleLogin: (logger, port, commandLine) => reportConsoleLogin(logger, keyring, port, commandLine),
    close: async () => {
      authenticator.close();
      await Promise.all([keyring.close(), audit.close(), jwt?.close()]);
      await lock?.release();
    },
  };
}
