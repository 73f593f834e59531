/// <reference lib="esnext.disposable" preserve="true" />
import { traceCalls } from '../client/call-tracing.ts';
import { CallGuard } from '../client/call-guard.ts';
import { Lifetime } from '../client/lifetime.ts';
import { createKeyReader } from '../client/key-value-store.ts';
import { refuseCallbacks } from '../client/refuse-callbacks.ts';
import type { ConfigInput } from '../config/config.ts';
import { addPortDefault } from '../config/load-config.ts';
import type { Database, KeyReader } from '../contract/database.ts';
import type { AbortOption, BackupOptions, OpenOptions } from '../contract/types/options.ts';
import type { PeerWaits } from '../contract/types/peer-waits.ts';
import { type RumeurError, toRumeurError } from '../model/base/errors.ts';
import type { PeerId } from '../model/base/ids.ts';
import { validateOptions } from '../services/dispatcher.ts';
import type { Services } from '../services/services.ts';
import { createPeerWaits } from './create-peer-waits.ts';
import { createLocalInvoker, observeCalls, scheduleCalls } from './local-invoker.ts';
import { type NodeEnvironment, PeerNode } from './peer-node.ts';
import type { AttachedServerConfig } from './attached-server-config.ts';
import { checkRuntime } from './check-runtime.ts';
import { type EmbeddedConfig, loadEmbeddedConfig } from './embedded-config.ts';
import { extractServer } from './extract-server.ts';
import { createDatabase } from '../client/create-database.ts';

/**
 * A peer in this process. It serves its port, gossips with other peers and stores its copy of the data.
 *
 * ```ts
 * const peer = await Peer.open({ port: 3001, peers: ['localhost:3002'] });
 * await peer.set('city', 'Lyon');
 * await peer.close();
 * ```
 */
export interface Peer extends Database, PeerWaits {
  /** A 21-character id that identifies this peer across restarts. */
  readonly id: PeerId;
  /** The name from the config. */
  readonly name: string;
  /** The port that the peer listens on. It is 0 without one, and until a shared HTTP server listens. */
  readonly port: number;
  /** The URL at which other peers reach this peer. It is empty while `port` is 0. */
  readonly url: string;
  /**
   * Takes a snapshot of the buckets that this peer holds. While it is open, it slows every commit and keeps
   * replaced values in memory. Await the writes that it must contain.
   * @throws `DISK_FAILED`; `LIMIT_REACHED` if 1,024 snapshots are open. Reads from a snapshot fail with
   *   `LIMIT_REACHED` once more than 64 MiB of its values have been replaced.
   */
  snapshot(options?: AbortOption): Promise<Snapshot>;
  /**
   * Yields the bytes of a backup of all buckets. The first read catches up and takes the snapshot, whose log
   * files stay until the iteration ends.
   *
   * ```ts
   * await pipeline(peer.backup(), createWriteStream('today.backup'));
   * ```
   * @throws `CATCHING_UP` if the peer cannot catch up; `BUCKET_UNAVAILABLE` (see `allowInconsistent`);
   *   `DISK_FAILED`; `INVALID_STATE` for `withKeys` with security off
   */
  backup(options?: BackupOptions): AsyncIterable<Uint8Array>;
}

/** A read-only view of all buckets at one point in time. It also closes at the end of a `using` block. */
export interface Snapshot extends KeyReader {
  /** Frees the old values that the snapshot has retained. Reads after `close` may return newer data. */
  close(): void;
  /** Closes the snapshot at the end of a block: `using snapshot = await peer.snapshot()`. */
  [Symbol.dispose](): void;
}

// `open` takes no union of the two configs, which would hide the hover text of each field that both have.
/** Opens embedded peers. */
export const Peer = refuseCallbacks({
  /**
   * Opens the store, listens on the port and starts dialling the configured peers.
   *
   * Without a config, the peer keeps its data in `.rumeur/peer`. It opens a port only if the config has a `port`
   * or a security setting. It ignores environment variables such as `PORT`: see `configFromEnv`.
   *
   * With a `server` instead of a port, the peer shares the program's HTTP server and handles only paths under
   * `/rumeur/`, where `security.mode` defaults to `required`. The server may start listening before or after this
   * call, and `close` leaves it open. Plain Socket.IO clients pass `{ path: '/rumeur/socket.io/' }`.
   * @param config the path of a config file, or a config object, whose paths are relative to the working
   *   directory
   * @throws RumeurError `CONFIG_INVALID`, `IN_USE` (port or data directory), `DISK_FAILED`,
   *   `INVALID_STATE` (Node.js is too old). With `restoreFrom`: `NOT_FOUND`, `BACKUP_INVALID`, `INVALID_STATE` (the data directory has other data),
   *   `CLUSTER_MISMATCH`, `BUCKET_UNKNOWN`, `CLOCK_DRIFT`, `PEER_UNREACHABLE` (DNS failed)
   */
  async open(
    config: string | (ConfigInput & Partial<Pick<AttachedServerConfig, 'server'>>) = {},
    options: OpenOptions = {},
  ): Promise<Peer> {
    checkRuntime();
    const { config: plainConfig, server } = extractServer(config);
    // Fake timers replace `Date`, so the default must look it up on each call.
    const { clock = () => Date.now(), restoreFrom, generation } = options;
    const loadedConfig = await loadEmbeddedConfig(plainConfig, addPortDefault);
    // Only the command `start` passes these options.
    const { commandLine, configFile = loadedConfig.configFile } = options as StartOptions;
    const node = await PeerNode.open({ ...loadedConfig, configFile }, clock, {
      server,
      restoreFrom,
      generation,
      commandLine,
    });
    return createPeer(node);
  },
});

type StartOptions = Pick<NodeEnvironment, 'commandLine'> & Pick<EmbeddedConfig, 'configFile'>;

function logWarning({ logger, services }: PeerNode, warning: RumeurError): void {
  const { code, message, hint, details } = warning;
  if (code === 'MESSAGES_LOST') logger.warn({ event: 'messages-lost', hint }, message);
  else if (details?.['reason'] === 'view') logger.warn({ event: 'view-failed', hint }, message);
  else if (details?.['reason'] === 'lock') logger.warn({ event: 'lock-waiting', code, hint }, message);
  else services.sessions.reportDrop(warning);
}

function createPeer(node: PeerNode): Peer {
  const { dispatcher, services } = node;
  const close = (): Promise<void> => node.close();
  const lifetime = new Lifetime(undefined, undefined, (warning) => logWarning(node, warning));
  const localInvoker = createLocalInvoker(dispatcher, close);
  const scheduled = scheduleCalls(localInvoker, services, node.config.limits.pendingWrites);
  const guard = new CallGuard(observeCalls(scheduled, services, node.config.name), lifetime);
  /**
   * Runs a method that bypasses the dispatcher. Checks the options and the abort signal as for any other
   * call.
   */
  const run = <T>(name: string, options: unknown, action: () => Promise<T>): Promise<T> =>
    guard.run(options, (signal) => {
      const signature = { name, args: [], options: {} };
      validateOptions(signature, options, signal);
      return action().catch((thrown: unknown) => Promise.reject(toRumeurError(thrown)));
    });
  const ownMethods = refuseCallbacks<Pick<Peer, 'sessionToken' | 'backup' | 'snapshot'>>({
    sessionToken: () => services.sessions.getPeerToken(),
    backup: (options) => services.backupStreams.create(options),
    snapshot: (options) =>
      run('snapshot', options, async () => {
        await services.lagGuard.whenCaughtUp();
        const { reads, end } = await services.kv.snapshot();
        // The cast is safe, because `KeyReader` operations use only the `Reads` methods of the key-value
        // service.
        const snapshotServices = { ...services, kv: reads } as unknown as Services;
        const invoker = createLocalInvoker(dispatcher, close, snapshotServices);
        const observed = observeCalls(invoker, services, node.config.name);
        // A snapshot is a copy of this peer, also in a leader bucket.
        const snapshotGuard = new CallGuard(observed, guard.lifetime, undefined, { consistency: 'stale' });
        const reader = createKeyReader(snapshotGuard);
        return traceCalls({ ...refuseCallbacks(reader), close: end, [Symbol.dispose]: end });
      }),
  });
  return traceCalls<Peer>({
    ...createDatabase(guard),
    get id() {
      return services.cluster.peerId;
    },
    name: node.config.name,
    get port() {
      return node.ownAddress.port;
    },
    get url() {
      return node.ownAddress.url;
    },
    ...createPeerWaits(guard, (timeoutMs) => services.status.checkReady(timeoutMs)),
    ...ownMethods,
  });
}
