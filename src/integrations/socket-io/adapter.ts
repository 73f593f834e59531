/**
 * The adapter of one namespace. The base class handles most incoming messages. This class sends the outgoing
 * ones itself, for two reasons:
 * - The base class applies an operation locally only after the publish, which reorders it with `socket.emit`.
 * - The base class counts responses, so it cannot stop waiting for a server that has left.
 */
import type { Namespace, Socket } from 'socket.io';
import {
  Adapter,
  type BroadcastOptions,
  ClusterAdapter,
  type ClusterMessage,
  type ClusterResponse,
  MessageType,
  type Session,
} from 'socket.io-adapter';
import { type AdapterMessage, EVENT_PACKET_TYPE, type EventPacket, JsonEvent } from './message.ts';
import type { Recovery } from './recovery.ts';
import type { AdapterGroup } from './adapter-group.ts';

/** The parts that the namespaces of one server share. */
export interface Host {
  readonly group: AdapterGroup;
  readonly recovery: Recovery | undefined;
  release(adapter: RumeurAdapter): Promise<void>;
}

interface Encoder {
  encode(packet: EventPacket): unknown[];
}

const toLocal = (opts: BroadcastOptions): BroadcastOptions => ({
  ...opts,
  flags: { ...opts.flags, local: true },
});

/**
 * Lists rooms for a message. A room that is an object, a symbol or a function exists only at this server. It
 * is sent as `{}`, which matches no room, because its JSON form could equal the name of another room.
 */
function listRooms(rooms: Iterable<unknown>): string[] {
  const list: unknown[] = [];
  for (const room of rooms) list.push(hasIdentity(room) ? {} : room);
  return list as string[];
}

function hasIdentity(room: unknown): boolean {
  if (typeof room === 'object') return room !== null;
  return typeof room === 'symbol' || typeof room === 'function';
}

export class RumeurAdapter extends ClusterAdapter {
  declare readonly nsp: Namespace;
  readonly #host: Host;
  readonly #group: AdapterGroup;
  readonly #hasDefaultParser: boolean;

  constructor(nsp: Namespace, host: Host) {
    super(nsp);
    this.#host = host;
    this.#group = host.group;
    this.#hasDefaultParser = nsp.server._opts.parser === undefined;
    if (this.#hasDefaultParser) this.#reuseJson();
    if (host.recovery) nsp.prependListener('connect', (socket: Socket) => host.recovery?.onConnect(socket));
  }

  /** Makes the base class encode a `JsonEvent` from its text. The format is that of the Socket.IO protocol. */
  #reuseJson(): void {
    const base = this as unknown as { encoder: Encoder };
    const { encoder } = base;
    const namespace = this.nsp.name === '/' ? '' : `${this.nsp.name},`;
    const prefix = `${EVENT_PACKET_TYPE}${namespace}`;
    base.encoder = {
      encode: (packet) => (packet instanceof JsonEvent ? [prefix + packet.json] : encoder.encode(packet)),
    };
  }

  /** Handles a message from another server. `offset` is set for a recoverable packet. */
  receive({ type, nsp, data }: AdapterMessage, from: string, offset: string | undefined): void {
    if (type === 'rooms') {
      this.#group.send({ type, data: { ...data, rooms: [...this.rooms.keys()] } }, from);
      return;
    }
    const isPlainBroadcast = type === MessageType.BROADCAST && data.requestId === undefined;
    if (!isPlainBroadcast || !data.opts) {
      this.onMessage({ type, nsp, data, uid: from } as ClusterMessage);
      return;
    }
    const { rooms, except, flags = {} } = data.opts;
    if (flags.local) return;
    const packet = data.packet as EventPacket;
    const opts = { rooms: new Set(rooms), except: new Set(except), flags };
    // The sender may have another parser than this server.
    const needsParsing = packet instanceof JsonEvent && !this.#hasDefaultParser;
    this.#deliver(needsParsing ? packet.toPacket() : packet, opts, offset);
  }

  override broadcast(original: EventPacket, opts: BroadcastOptions): Promise<void> {
    const packet = this.#hasDefaultParser ? JsonEvent.from(original) : original;
    const { recovery } = this.#host;
    const isRecoverable = packet.id === undefined && !opts.flags?.volatile;
    if (recovery && isRecoverable) {
      // Other servers also store a local packet, because the client may reconnect to them.
      const message = this.#build(MessageType.BROADCAST, opts, { packet, position: recovery.nextPosition });
      const text = this.#group.send(message);
      const offset = recovery.storePacket(message, this.#group.id, text);
      this.#deliver(packet, opts, offset);
    } else {
      this.#send(MessageType.BROADCAST, opts, { packet });
      this.#deliver(packet, opts, undefined);
    }
    return Promise.resolve();
  }

  #deliver(packet: EventPacket, opts: BroadcastOptions, offset: string | undefined): void {
    if (offset === undefined) {
      Adapter.prototype.broadcast.call(this, packet, opts);
      return;
    }
    for (const socket of this.#listRecipients(opts)) this.#host.recovery?.recordDelivery(socket, offset);
    // A parent namespace passes the same packet to each of its children, so it must not be modified.
    Adapter.prototype.broadcast.call(this, { type: packet.type, data: [...packet.data, offset] }, opts);
  }

  /** Returns the local sockets that a broadcast reaches. */
  #listRecipients({ rooms, except = new Set() }: BroadcastOptions): Socket[] {
    const listIds = (names: Set<string>): string[] =>
      [...names].flatMap((room) => [...(this.rooms.get(room) ?? [])]);
    const ids = new Set(rooms.size > 0 ? listIds(rooms) : this.sids.keys());
    for (const id of listIds(except)) ids.delete(id);
    return [...ids].flatMap((id) => this.nsp.sockets.get(id) ?? []);
  }

  override broadcastWithAck(
    packet: EventPacket,
    opts: BroadcastOptions,
    onClientCount: (count: number) => void,
    onAck: (response: unknown) => void,
  ): void {
    if (opts.flags?.local) {
      // Socket.IO waits for one count from each server, even for a local broadcast.
      this.#group.whenStarted(() => {
        this.#group.otherServers.forEach(() => onClientCount(0));
      });
    } else {
      void this.#collectAcks(packet, opts, onClientCount, onAck);
    }
    super.broadcastWithAck(packet, toLocal(opts), onClientCount, onAck);
  }

  async #collectAcks(
    packet: EventPacket,
    opts: BroadcastOptions,
    onClientCount: (count: number) => void,
    onAck: (response: unknown) => void,
  ): Promise<void> {
    const missingAcks = new Map<string, number>();
    // Each server first sends the number of its clients, and then one acknowledgement for each client.
    // These handlers return true for the last response of a server.
    const onFirstResponse = ({ type, data }: AdapterMessage, from: string): boolean => {
      // Report no count for a failed server. With a count of zero, the broadcast would appear to succeed.
      if (type === 'failure') return true;
      const { clientCount = 0 } = data;
      missingAcks.set(from, clientCount);
      onClientCount(clientCount);
      return clientCount === 0;
    };
    const onResponse = (response: AdapterMessage, from: string): boolean => {
      const missing = missingAcks.get(from);
      if (missing === undefined) return onFirstResponse(response, from);
      missingAcks.set(from, missing - 1);
      if (response.type === MessageType.BROADCAST_ACK) onAck(response.data.packet);
      const hasServerLeft = response.type === 'empty';
      const isLastAck = missing === 1;
      return hasServerLeft || isLastAck;
    };
    const request = this.#build(MessageType.BROADCAST, opts, { packet });
    const error = await this.#group.request(request, onResponse, opts.flags?.timeout);
    // Socket.IO gives the caller its own timeout, and accepts no other error from an adapter.
    if (error?.code !== 'TIMEOUT') this.#group.report(error);
  }

  /** A socket joins its own room after the middlewares, just before Socket.IO sends its CONNECT packet. */
  override addAll(id: string, rooms: Set<string>): Promise<void> | void {
    const socket = this.nsp.sockets.get(id);
    if (socket?.recovered) this.#host.recovery?.sendMissed(socket);
    return super.addAll(id, rooms);
  }

  override addSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    this.#send(MessageType.SOCKETS_JOIN, opts, { rooms: listRooms(rooms) });
    return super.addSockets(toLocal(opts), rooms);
  }

  override delSockets(opts: BroadcastOptions, rooms: string[]): Promise<void> {
    this.#send(MessageType.SOCKETS_LEAVE, opts, { rooms: listRooms(rooms) });
    return super.delSockets(toLocal(opts), rooms);
  }

  override disconnectSockets(opts: BroadcastOptions, close: boolean): Promise<void> {
    this.#send(MessageType.DISCONNECT_SOCKETS, opts, { close });
    return super.disconnectSockets(toLocal(opts), close);
  }

  override async fetchSockets(opts: BroadcastOptions): Promise<unknown[]> {
    const local: Promise<unknown[]> = super.fetchSockets(toLocal(opts));
    if (opts.flags?.local) return local;
    const request = this.#build(MessageType.FETCH_SOCKETS, opts, {});
    const responses = await this.#ask(request, opts.flags?.timeout);
    const remote = responses.flatMap(({ data }) => data.sockets ?? []);
    return [...(await local), ...remote];
  }

  async allRooms(): Promise<Set<string>> {
    const local = [...this.rooms.keys()];
    const responses = await this.#ask({ type: 'rooms', nsp: this.nsp.name, data: {} });
    const remote = responses.flatMap(({ data }) => data.rooms ?? []);
    return new Set([...local, ...remote]);
  }

  /** Returns one response from each other server. */
  async #ask(request: AdapterMessage, timeoutMs?: number): Promise<AdapterMessage[]> {
    const responses: AdapterMessage[] = [];
    const onResponse = (response: AdapterMessage): boolean => {
      responses.push(response);
      return true;
    };
    const error = await this.#group.request(request, onResponse, timeoutMs);
    if (error) throw error;
    return responses;
  }

  /** The arguments and responses are JSON, which listeners that were written for the Redis adapter expect. */
  override async serverSideEmit(packet: unknown[]): Promise<void> {
    const message = {
      type: MessageType.SERVER_SIDE_EMIT,
      nsp: this.nsp.name,
      data: { packet, isJson: true },
    };
    if (typeof packet.at(-1) !== 'function') {
      this.#group.send(message);
      return;
    }
    const callback = packet.pop() as (error: Error | null, responses: unknown[]) => void;
    const responses: unknown[] = [];
    const error = await this.#group.request(message, ({ type, data }) => {
      if (type === MessageType.SERVER_SIDE_EMIT_RESPONSE) responses.push(data.packet);
      return true;
    });
    callback(error ?? null, responses);
  }

  override serverCount(): Promise<number> {
    return new Promise((resolve) => {
      this.#group.whenStarted(() => resolve(1 + this.#group.otherServers.size));
    });
  }

  override persistSession(session: Omit<Session, 'missedPackets'>): void {
    const socket = this.nsp.sockets.get(session.sid);
    if (socket) this.#host.recovery?.persist(socket, session);
  }

  override async restoreSession(pid: string, offset: string): Promise<Session> {
    // The declared type omits `null`, which Socket.IO expects for a session that cannot be restored.
    return (await this.#host.recovery?.claim(this.nsp.name, pid, offset)) as Session;
  }

  override close(): Promise<void> {
    return this.#host.release(this);
  }

  protected override doPublish(message: ClusterMessage): Promise<string> {
    this.#group.send(message as AdapterMessage);
    return Promise.resolve('');
  }

  protected override doPublishResponse(requester: string, { type, data }: ClusterResponse): Promise<void> {
    const isJson = type === MessageType.SERVER_SIDE_EMIT_RESPONSE;
    this.#group.send({ type, data: { ...data, isJson } }, requester);
    return Promise.resolve();
  }

  #send(type: MessageType, opts: BroadcastOptions, data: AdapterMessage['data']): void {
    if (!opts.flags?.local) this.#group.send(this.#build(type, opts, data));
  }

  #build(
    type: MessageType,
    { rooms, except = new Set(), flags }: BroadcastOptions,
    data: AdapterMessage['data'],
  ): AdapterMessage {
    const opts = { rooms: listRooms(rooms), except: listRooms(except), flags };
    return { type, nsp: this.nsp.name, data: { opts, isJson: this.#hasDefaultParser, ...data } };
  }
}
