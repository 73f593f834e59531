import type { Server } from 'node:http';
import type { Logger } from 'pino';
import { LogThrottle } from '../model/base/log-throttle.ts';
import type { Config } from '../config/config.ts';
import { parseDnsEntry } from '../config/dns-peers.ts';
import {
  ConfiguredStoreOpener,
  type InitialStore,
  openInitialStore,
  type StoreOpener,
} from '../runtime/store-opener.ts';
import { measureDiskSpace } from '../runtime/replica-supervisor.ts';
import { createLogger, writeLogEvent } from '../runtime/logger.ts';
import { AdvertisedAddress } from '../net/advertised-address.ts';
import { ATTACHED_PREFIX, PEERS_PATH } from '../net/url-paths.ts';
import type { HttpMux } from '../net/http/http-mux.ts';
import {
  StandaloneHttpServer,
  type StandaloneHttpServerOptions,
} from '../net/http/standalone-http-server.ts';
import { AttachedHttpServer, type AttachedHttpServerOptions } from '../net/http/attached-http-server.ts';
import type { TransportWrapper } from '../net/transport.ts';
import { RumeurError, toRumeurError } from '../model/base/errors.ts';
import { attachHttp } from '../server/http/attach.ts';
import { attachSocketIo, type SocketIoOptions, type SocketIoServer } from '../server/socketio/attach.ts';
import { BucketRouter } from '../services/placement/bucket-router.ts';
import { Dispatcher } from '../services/dispatcher.ts';
import type { BackupScheduler } from '../services/backup/schedule/backup-scheduler.ts';
import { type DecommissionStage, readDecommissionStage } from '../services/lifecycle/decommission-state.ts';
import { rejectRenamedPeer } from './former-directory.ts';
import { limitClosing } from './limit-closing.ts';
import { registerInstance } from './register-instance.ts';
import type { CommandLine } from './report-console-login.ts';
import { reportStart } from './report-start.ts';
import { startSecurity } from './start-security.ts';
import type { EmbeddedConfig } from './embedded-config.ts';
import type { FaultInjector } from '../services/diagnostics/fault-injector.ts';
import type { ConnectorHost } from './connector-host.ts';
import type { DnsDiscovery } from './dns-discovery.ts';
import type { SecurityModule } from './security-module.ts';
import type { LogEvent } from '../replica/core/inputs-and-effects.ts';
import { allowsUnauthenticated, isSecure } from '../config/security-mode.ts';
import { getPolicy } from '../model/policies/get-policy.ts';
import type { Services } from '../services/services.ts';
import { LocalEngine } from '../runtime/local-engine.ts';
import { TableRegistry } from '../model/base/table-registry.ts';
import { createServices } from './create-services.ts';
import { MAX_WRITE_BYTES } from '../runtime/pending-requests.ts';
import { recoverOverdueTransactions } from '../services/transactions/operations.ts';
import { connectRemoteKeys } from '../services/ephemeral/operations.ts';
import { handOver } from '../services/lifecycle/handover.ts';
import { resignLeadership } from '../services/lifecycle/resign-leadership.ts';
import { releaseWriterIds } from '../services/lifecycle/release-writer-ids.ts';
import type { ReadableStore } from '../storage/store-types.ts';

/**
 * Extra connections allowed on top of the limits for peer and client connections. The extra connections serve
 * page loads, HTTP polling, and connections that are about to be refused.
 */
const SPARE_CONNECTIONS = 200;
/** How long a stopping peer waits for the pending requests of its Socket.IO clients, in milliseconds. */
const CLIENT_GRACE_MS = 500;

/** Dependencies that the embedding program supplies, because a config file cannot express them. */
export interface NodeEnvironment {
  /** An existing server to share instead of opening a port. */
  readonly server?: Server | undefined;
  /** A further source of Socket.IO clients. The caller has authenticated them, and they have all rights. */
  readonly trustedServer?: Server;
  /** The location of a backup from which to rebuild the cluster. */
  readonly restoreFrom?: string | undefined;
  /** The operator's name for that rebuild. */
  readonly generation?: string | undefined;
  /** Present if the command `start` runs the peer. */
  readonly commandLine?: CommandLine | undefined;
  /** Demo only: injects faults, and wraps the transport to disconnect or delay links. */
  readonly faultInjector?: FaultInjector;
  readonly wrapTransport?: TransportWrapper;
}

/** The resources that are opened before the peer is constructed. */
interface NodeResources {
  readonly logger: Logger;
  readonly opener: StoreOpener;
  readonly initialStore: InitialStore;
  readonly http: HttpMux;
  readonly ownAddress: AdvertisedAddress;
  readonly security: SecurityModule | undefined;
  readonly dns: DnsDiscovery | undefined;
  readonly decommissionStage: DecommissionStage | undefined;
}

/** The composition root of a running peer. It opens the components in order, and closes them in reverse. */
export class PeerNode {
  readonly config: Config;
  readonly services: Services;
  readonly ownAddress: AdvertisedAddress;
  readonly dispatcher: Dispatcher;
  readonly logger: Logger;
  readonly #http: HttpMux;
  readonly #engine: LocalEngine;
  readonly #router: BucketRouter;
  readonly #security: SecurityModule | undefined;
  readonly #socketIo: SocketIoServer;
  #trustedSocketIo: SocketIoServer | undefined;
  readonly #prepareHttp: () => Promise<void>;
  #backupScheduler: BackupScheduler | undefined;
  #connectorHost: ConnectorHost | undefined;
  #released: Promise<void> | undefined;
  #closed: Promise<void> | undefined;
  /**
   * Unregisters this peer from the list of peers that are open in this process, so that the process can open
   * it again.
   */
  #unregister: () => void = () => undefined;

  private constructor(
    config: Config,
    { logger, opener, initialStore, http, ownAddress, security, dns, decommissionStage }: NodeResources,
    clock: () => number,
    { faultInjector, wrapTransport, restoreFrom, server, commandLine }: NodeEnvironment,
  ) {
    this.config = config;
    this.logger = logger;
    this.#http = http;
    this.ownAddress = ownAddress;
    this.#security = security;
    const onLog = (event: LogEvent): void => writeLogEvent(logger, event);
    const engine = new LocalEngine(initialStore, {
      config,
      ownAddress: this.ownAddress,
      server: http,
      secureChannels: security?.secureChannels,
      trustStore: security?.keyring.trustStore,
      wrapTransport,
      wallClock: clock,
      opener,
      onLog,
    });
    this.#engine = engine;
    const tables = new TableRegistry();
    this.services = createServices({
      engine,
      config,
      address: ownAddress,
      wallClock: clock,
      tables,
      onLog,
      security,
      dns,
      decommissionStage,
      isRestoring: restoreFrom !== undefined,
      consolePath: server ? `${ATTACHED_PREFIX}/` : '/',
      faultInjector,
      getDispatcher: () => this.dispatcher,
      moveClients: () => this.#socketIo.moveClients(),
    });
    dns?.start(engine);
    security?.keyring.onChange(() => engine.enqueue({ kind: 'wake' }));
    if (security) serveNodeSummary(security, this.services);
    else serveOpenNodeSummary(http, this.services);
    const { report } = this.#getClientOptions();
    this.#router = new BucketRouter(engine, () => this.dispatcher.defaultCaller);
    this.dispatcher = new Dispatcher(this.services, config.limits, this.#router);
    this.dispatcher.meter.recorder = this.services.diagnostics.calls;
    connectRemoteKeys(this.dispatcher.defaultCaller);
    recoverOverdueTransactions(this.dispatcher.defaultCaller, onLog);
    http.registerTables?.(tables);
    security?.registerTables(tables);
    if (security) http.mount('/membership/').on('request', security.serveMembershipProof);
    this.#prepareHttp = attachHttp(http.mount('/'), this.dispatcher, {
      ...config,
      report,
      tables,
      httpAuth: security?.httpAuth,
      ...commandLine,
      demoPeerUrls: faultInjector?.urls,
      diskSpace: () => measureDiskSpace(config),
    });
    this.#socketIo = this.#attachClients(tables);
  }

  #attachClients(tables: TableRegistry): SocketIoServer {
    return attachSocketIo(this.#http.mount('/socket.io/'), this.dispatcher, {
      ...this.#getClientOptions(),
      socketAuth: this.#security?.socketAuth,
      allowedOrigins: this.config.allowedOrigins,
      tables,
    });
  }

  #getClientOptions(): SocketIoOptions {
    return {
      limits: { ...this.config.limits, pendingWriteBytes: MAX_WRITE_BYTES },
      report: (error, event) =>
        this.logger.error({ event, err: error }, `'${event}' failed: ${error.message}`),
    };
  }

  /** Loads the slow modules that `open` needs for this config, so that a later `open` is fast. */
  static async preload(config: Config): Promise<void> {
    // Loading this module on the first request can block the event loop long enough to lose the leadership.
    if (mayLead(config)) await import('../server/http/app.ts');
    if (isSecure(config)) await import('./security-module.ts');
  }

  /** @throws RumeurError `IN_USE` for a taken port or data directory, `CONFIG_INVALID`, `DISK_FAILED` */
  static async open(
    config: EmbeddedConfig,
    clock: () => number,
    environment: NodeEnvironment,
  ): Promise<PeerNode> {
    const unregister = registerInstance(config);
    try {
      const node = await PeerNode.#open(config, clock, environment);
      node.#unregister = unregister;
      const { trustedServer } = environment;
      if (trustedServer) {
        const options = node.#getClientOptions();
        // Like an embedded peer, a process of `openShared` may use all watches of the peer.
        const limits = { ...options.limits, watchesPerClient: Infinity };
        node.#trustedSocketIo = attachSocketIo(trustedServer, node.dispatcher, { ...options, limits });
      }
      return node;
    } catch (error) {
      unregister();
      throw error;
    }
  }

  static async #open(
    requested: EmbeddedConfig,
    clock: () => number,
    environment: NodeEnvironment,
  ): Promise<PeerNode> {
    const { server, restoreFrom, generation } = environment;
    // A rebuild from a backup is meant to start with an empty directory.
    if (restoreFrom === undefined) await rejectRenamedPeer(requested, server !== undefined);
    await PeerNode.preload(requested);
    // A missing S3 driver must fail the start, not the first backup.
    if (requested.backup) {
      const { openTarget } = await import('../backup/targets/locations.ts');
      await openTarget(requested.backup.to);
    }
    const logger = await createLogger(requested.name, requested.log);
    const onLog = (event: LogEvent): void => writeLogEvent(logger, event);
    const ownAddress: AdvertisedAddress = new AdvertisedAddress(requested.advertise, () => http.address);
    const isAttached = server !== undefined;
    const security = await startSecurity(requested, { ownAddress, isAttached, clock, onLog });
    const config = security?.keyring.config ?? requested;
    const opener = new ConfiguredStoreOpener(config, onLog);
    const dns = await createDnsDiscovery(config, clock, onLog);
    const writeLog = config.log.writes ? await import('../services/diagnostics/write-logger.ts') : undefined;
    const options = buildHttpOptions(config, security, logger);
    const http = server ? new AttachedHttpServer(server, options) : new StandaloneHttpServer(options);
    try {
      let rebuilt: ReadableStore | undefined;
      if (restoreFrom !== undefined) {
        const { openRebuiltStore } = await import('./rebuild/open-rebuilt-store.ts');
        rebuilt = await openRebuiltStore(restoreFrom, { config, opener, security, clock, onLog, generation });
      }
      let decommissionStage: DecommissionStage | undefined;
      const listen = async (): Promise<void> => {
        decommissionStage = await readDecommissionStage(config);
        if (!requested.isDialOnly) await http.listen(config.host, config.port);
      };
      const initialStore = await openInitialStore(opener, listen, rebuilt);
      if ('storage' in initialStore) {
        const trustStore = security?.keyring.trustStore;
        await reportStart(config, initialStore.storage, logger, { isAttached, trustStore });
      }
      const node = new PeerNode(
        config,
        { logger, opener, initialStore, http, ownAddress, security, dns, decommissionStage },
        clock,
        environment,
      );
      if (writeLog) node.#engine.addListener(new writeLog.WriteLogger(node.#engine, onLog));
      const refusal = node.#engine.writeRefusal;
      if (refusal) {
        onLog({
          level: 'warn',
          event: 'decommissioned',
          message: refusal.message,
          fields: { hint: refusal.hint },
        });
      }
      const hasConsole = isAttached || !requested.isDialOnly;
      const consolePort = server ? undefined : ownAddress.port;
      if (hasConsole) security?.reportConsoleLogin(logger, consolePort, environment.commandLine);
      // The processes of a shared peer are waiting, and most never need the API. Its first request builds it,
      // which is fast because `preload` has loaded the module.
      const isShared = environment.trustedServer !== undefined;
      if (mayLead(config) && !isShared && !requested.isDialOnly) await node.#prepareHttp();
      if (config.backup) await node.#scheduleBackups(config.backup);
      if (config.connectors) await node.#hostConnectors();
      return node;
    } catch (error) {
      await Promise.all([http.close(), security?.close()]);
      throw error;
    }
  }

  async #scheduleBackups(schedule: NonNullable<Config['backup']>): Promise<void> {
    const { BackupScheduler } = await import('../services/backup/schedule/backup-scheduler.ts');
    const { status, backupStreams } = this.services;
    this.#backupScheduler = new BackupScheduler({
      engine: this.#engine,
      config: this.config,
      schedule,
      status,
      createBackup: () => backupStreams.create(),
      onLog: (event) => writeLogEvent(this.logger, event),
    });
    status.addBackupSchedule(this.#backupScheduler);
  }

  async #hostConnectors(): Promise<void> {
    const { ConnectorHost } = await import('./connector-host.ts');
    const { config, dispatcher, logger } = this;
    this.#connectorHost = new ConnectorHost({ config, dispatcher, logger });
  }

  /** Like `release`, but then also waits until the last connections have closed. */
  close(): Promise<void> {
    this.#closed ??= this.release().finally(() => this.#disconnect());
    return this.#closed;
  }

  /**
   * Finishes pending requests, leaves the cluster, flushes, and releases the port and the store. It waits
   * neither for a frozen neighbour to close its link, nor for a blocked trusted client. Call `close` afterwards.
   * @throws RumeurError `QUORUM_NOT_REACHED` afterwards, if the handover of a temporary peer failed;
   *   `DISK_FAILED` if the disk hangs
   */
  release(): Promise<void> {
    this.#released ??= limitClosing(this.#release(), this.config, () => this.#stopServing());
    return this.#released;
  }

  async #stopServing(): Promise<void> {
    // A frozen neighbour may not close its link, so only `close` awaits this.
    void this.#engine.supervisor.stop();
    await this.#http.close();
    this.#engine.close();
  }

  async #disconnect(): Promise<void> {
    await Promise.all([this.#engine.supervisor.stop(), this.#trustedSocketIo?.close()]);
  }

  async #release(): Promise<void> {
    this.ownAddress.remember();
    this.services.status.markStopping();
    this.#engine.enqueue({ kind: 'stopLending' });
    if (this.#connectorHost) await this.#connectorHost.close();
    if (this.#backupScheduler) await this.#backupScheduler.close();
    // These clients have no other peer to move to, so their last calls may still need the router.
    if (this.#trustedSocketIo) await this.#trustedSocketIo.stopServing();
    await Promise.all([this.#socketIo.close(CLIENT_GRACE_MS), this.#stopForwarding()]);
    await this.services.ephemeral.close();
    const handoverError = await this.#handOver();
    await resignLeadership(this.#engine, this.services.consensus);
    const leavesForGood = this.config.temporary || this.config.storage === 'memory';
    const departs = leavesForGood && !handoverError;
    if (departs) this.#refuseWrites();
    await releaseWriterIds(this.#engine, departs);
    const { supervisor } = this.#engine;
    await supervisor.leave();
    await this.#stopServing();
    await this.#security?.close();
    await supervisor.close().finally(this.#unregister);
    if (handoverError) throw handoverError;
  }

  /** The next decider asks this peer for its writes, so the router drains only afterwards. */
  async #stopForwarding(): Promise<void> {
    await this.services.decider.handOver();
    await this.#router.drain();
  }

  #refuseWrites(): void {
    const hint = 'use another peer';
    this.#engine.writeRefusal = new RumeurError('READ_ONLY', 'this peer is stopping', { hint });
  }

  /** A temporary peer may never return, so a member must have its writes on disk. Returns the error, if any. */
  async #handOver(): Promise<RumeurError | undefined> {
    const { temporary, peers, handoverTimeoutMs } = this.config;
    if (temporary) this.#refuseWrites();
    // No peer dials a temporary one, so without an address to dial, waiting cannot help.
    const isAlone = peers.length === 0 && this.#engine.inspector.peers('direct').length === 0;
    const withinMs = isAlone ? 0 : handoverTimeoutMs;
    const onDisk = temporary ? ({ members: 'all', withinMs } as const) : undefined;
    try {
      await handOver(this.#engine, onDisk);
      return undefined;
    } catch (thrown) {
      const error = toRumeurError(thrown);
      this.logger.error({ event: 'handover-failed', ...error.details, hint: error.hint }, error.message);
      return error;
    }
  }
}

function mayLead({ buckets, connectors }: Config): boolean {
  const hasLeaderBucket = Object.values(buckets).some(({ policy }) => getPolicy(policy).usesConsensus);
  return hasLeaderBucket || connectors !== undefined;
}

/** Returns `undefined` if `peers` has no DNS entries. */
async function createDnsDiscovery(
  config: Config,
  clock: () => number,
  onLog: (event: LogEvent) => void,
): Promise<DnsDiscovery | undefined> {
  const dnsPeers = config.peers.map(parseDnsEntry).filter((entry) => entry !== undefined);
  if (dnsPeers.length === 0) return undefined;
  const { DnsDiscovery } = await import('./dns-discovery.ts');
  return new DnsDiscovery(dnsPeers, clock, onLog);
}

function buildHttpOptions(
  config: Config,
  security: SecurityModule | undefined,
  logger: Logger,
): StandaloneHttpServerOptions & AttachedHttpServerOptions {
  const logThrottle = new LogThrottle();
  return {
    ...config,
    secureChannels: security?.secureChannels,
    allowsUnauthenticated: allowsUnauthenticated(config),
    connectionFilter: security?.secureListener,
    maxConnections: config.limits.links * 2 + config.limits.clients + SPARE_CONNECTIONS,
    tokenBytes: config.security.jwt?.tokenBytes,
    onError: (error) => logger.error({ err: error }, error.message),
    onRefused: (from, { message, hint }) => {
      const level = logThrottle.level(from, message, performance.now());
      logger[level]({ event: 'request-refused', from, hint }, message);
    },
  };
}

/** The node summary is all that an authenticated member can request without opening a peer link. */
function serveNodeSummary({ secureChannels }: SecurityModule, { diagnostics }: Services): void {
  secureChannels.innerServer.on('request', ({ socket }, response) => {
    response.setHeader('connection', 'close');
    if (secureChannels.isMemberConnection(socket)) {
      response.end(diagnostics.monitor.nodeSummary());
    } else {
      response.writeHead(403).end();
    }
  });
}

/**
 * Answers the dials of `doctor` and of status queries without the HTTP API. Loading that API blocks a busy
 * peer for so long that the dial and the disk test time out.
 */
function serveOpenNodeSummary(http: HttpMux, { diagnostics }: Services): void {
  http.mount(`${PEERS_PATH}node-summary`).on('request', (request, response) => {
    request.resume();
    response.setHeader('content-type', 'application/json');
    response.end(diagnostics.monitor.nodeSummary());
  });
}
