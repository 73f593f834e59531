/**
 * `rumeur/socket.io`: a Socket.IO adapter that connects several servers through a Rumeur database.
 *
 * @packageDocumentation
 */
import type { Namespace, Server } from 'socket.io';
import type { Adapter } from 'socket.io-adapter';
import { checkOptionNames } from '../../contract/key-value-validation.ts';
import type { Database } from '../../contract/database.ts';
import { invalidArgument, type RumeurError } from '../../model/base/errors.ts';
import { type Host, RumeurAdapter } from './adapter.ts';
import { Recovery } from './recovery.ts';
import { type GroupOptions, type OpenDatabase, AdapterGroup } from './adapter-group.ts';
import { MAX_TIMER_MS } from '../../contract/limits.ts';
import { createOldVersionError } from '../../plumbing/optional-packages.ts';
import { isDatabase, resolveSource } from '../arguments.ts';
import { createWarner } from '../create-warner.ts';

/** The options of `createAdapter`. */
export interface AdapterOptions {
  /**
   * Servers with the same name form one group. It is the name of their topic, and `<name>/` is the prefix of
   * their keys. It may contain letters, digits, `.`, `:`, `_` and `-`. Default `socket.io`.
   */
  readonly name?: string | undefined;
  /** The `lww` bucket that holds one ephemeral key for each server. Default `default`. */
  readonly bucket?: string | undefined;
  /** How long a request waits for the other servers, in milliseconds. Default 5,000. */
  readonly timeoutMs?: number | undefined;
  /**
   * Receives the errors that have no caller, such as `MESSAGES_LOST` or a failed publish. The adapter keeps
   * running. The function must not throw. Default: emit a process warning.
   */
  readonly onError?: ((error: RumeurError) => void) | undefined;
}

/** A Socket.IO server has no engine until it is attached to an HTTP server, although its type says so. */
interface WithEngine {
  engine?: { close(): unknown };
}

/** The type of `io.of(name).adapter`. */
export interface NamespaceAdapter extends Adapter {
  /**
   * Returns the rooms of this namespace at all servers, including the room that each socket has for its id.
   * @throws `TIMEOUT` if a server does not respond within `timeoutMs`
   */
  allRooms(): Promise<Set<string>>;
}

/**
 * Creates the argument of `io.adapter`. Close the Socket.IO server before the database.
 *
 * ```ts
 * io.adapter(createAdapter(await Peer.open({ port: 3001, peers: ['app2:3001'] })));
 * ```
 * @param db an embedded peer or a remote client, or its promise. If the promise rejects, `onError` receives the
 *   error, and the server reaches only its own clients.
 * @throws `ARGUMENT_INVALID`
 */
export function createAdapter(
  db: Database | PromiseLike<Database>,
  options: AdapterOptions = {},
): (nsp: Namespace) => NamespaceAdapter {
  const settings = parseOptions(options);
  const open = trackOpening(db);
  const hosts = new WeakMap<Server, AdapterHost>();
  // Socket.IO calls this function with `new`, so it cannot be an arrow function.
  return function (nsp) {
    if (!('_opts' in nsp.server)) throw createOldVersionError('socket.io', '4.6');
    const host = hosts.get(nsp.server) ?? new AdapterHost(open, settings, nsp.server);
    hosts.set(nsp.server, host);
    return host.add(nsp);
  };
}

/**
 * A server gets the database before any code that awaits the same promise later, because that code may emit
 * an event and close the database at once.
 */
function trackOpening(source: unknown): OpenDatabase {
  let opened: Database | undefined;
  const listeners: ((db: Database) => void)[] = [];
  const opening = resolveSource(source, (resolved) => {
    opened = parseDatabase(resolved);
    for (const onOpen of listeners.splice(0)) onOpen(opened);
  });
  // Each server reports the failure, but Socket.IO may create its first adapter later.
  Promise.resolve(opening).catch(() => undefined);
  return (onOpen) => {
    if (opened) onOpen(opened);
    else listeners.push(onOpen);
    return opening;
  };
}

/** Routes the messages of one server to the adapters of its namespaces. */
class AdapterHost implements Host {
  readonly group: AdapterGroup;
  readonly recovery: Recovery | undefined;
  readonly #adapters = new Map<string | undefined, RumeurAdapter>();

  constructor(open: OpenDatabase, options: GroupOptions, server: Server) {
    this.group = new AdapterGroup(open, options, {
      onMessage: (message, from, text) => {
        this.recovery?.onMessage(message, from, text);
        const isRecoverable = message.data.position !== undefined;
        const offset = isRecoverable ? this.recovery?.storePacket(message, from, text) : undefined;
        // Numeric types belong to socket.io-adapter. Of the control messages, an adapter handles only `rooms`.
        const isForAdapter = typeof message.type === 'number' || message.type === 'rooms';
        const adapter = isForAdapter ? this.#adapters.get(message.nsp) : undefined;
        adapter?.receive(message, from, offset);
        return adapter !== undefined;
      },
      onJoin: (serverId) => this.recovery?.sendPositions(serverId),
      onInterruption: () => this.recovery?.dropSocketSessions(),
      onTick: () => this.recovery?.sweep(),
      onLeave: () => this.recovery?.sendPositions(),
      acceptsClients: () => (server as WithEngine).engine !== undefined,
    });
    const maxDisconnectionMs = server._opts.connectionStateRecovery?.maxDisconnectionDuration;
    if (maxDisconnectionMs !== undefined) this.recovery = new Recovery(this.group, maxDisconnectionMs);
  }

  add(nsp: Namespace): RumeurAdapter {
    const adapter = new RumeurAdapter(nsp, this);
    this.#adapters.set(nsp.name, adapter);
    return adapter;
  }

  async release(adapter: RumeurAdapter): Promise<void> {
    if (this.#adapters.get(adapter.nsp.name) !== adapter) return;
    this.#adapters.delete(adapter.nsp.name);
    if (this.#adapters.size > 0) return;
    // `io.close()` closes the engine next, and throws a TypeError if the server has never had a port.
    (adapter.nsp.server as WithEngine).engine ??= { close: () => undefined };
    await this.group.close();
  }
}

function parseDatabase(source: unknown): Database {
  if (isDatabase(source)) return source;
  throw invalidArgument(
    'the first argument must be a database',
    'pass the result of openShared, Peer.open or connect',
  );
}

function parseOptions(options: AdapterOptions): GroupOptions {
  checkOptionNames(options, ['name', 'bucket', 'timeoutMs', 'onError']);
  const {
    name = 'socket.io',
    bucket = 'default',
    timeoutMs = 5000,
    onError = createWarner('Socket.IO adapter'),
  } = options;
  if (!/^[\w.:-]{1,200}$/.test(name)) {
    throw invalidArgument('option "name" is invalid', 'use 1 to 200 letters, digits, ".", ":", "_" or "-"');
  }
  if (!Number.isInteger(timeoutMs) || timeoutMs < 1 || timeoutMs > MAX_TIMER_MS) {
    throw invalidArgument('option "timeoutMs" must be a positive integer', 'specify it in milliseconds');
  }
  return { name, bucket, timeoutMs, onError };
}
