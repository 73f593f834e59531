/**
 * Connection state recovery at any server. Every server keeps the recent packets and the sessions of all
 * servers in memory.
 *
 * Servers deliver the packets of different senders in different orders, so one offset cannot describe what a
 * client has received. An offset only names a packet, by its sender and its position. A session lists the
 * last packets that were sent to the socket, and the position that its server had reached for each sender.
 * The client has missed the listed packets after its offset, and the matching packets after those positions.
 * If one of these packets is unavailable, or might exist without this server knowing, recovery is refused.
 */
import type { Socket } from 'socket.io';
import type { Session } from 'socket.io-adapter';
import { ExpiringMap } from './expiring-map.ts';
import { decodeMessage, type AdapterMessage, type EventPacket } from './message.ts';
import type { AdapterGroup } from './adapter-group.ts';

/** The limit on the packets that a client may have lost before its server noticed the disconnection. */
const MAX_HISTORY = 256;
/** Packets outlive sessions by this time, because a server notices a dead connection only after a timeout. */
const DETECTION_MS = 60_000;

interface StoredPacket {
  readonly nsp: AdapterMessage['nsp'];
  readonly opts: AdapterMessage['data']['opts'];
  readonly offset: string;
  /** The order of arrival at this server. */
  readonly index: number;
  readonly text: string;
}

/** A session, the server that sent it, and the offset of the client that wants to restore it. */
interface Claim extends Pick<AdapterMessage['data'], 'session' | 'positions'> {
  readonly nsp: string;
  readonly server: string;
  readonly offset: string;
}

function matchesRooms(packet: StoredPacket, joinedRooms: readonly string[]): boolean {
  const { rooms = [], except = [] } = packet.opts ?? {};
  const isJoined = (room: string): boolean => joinedRooms.includes(room);
  if (except.some(isJoined)) return false;
  return rooms.length === 0 || rooms.some(isJoined);
}

export class Recovery {
  readonly #group: AdapterGroup;
  readonly #retentionMs: number;
  readonly #packets: ExpiringMap<string, StoredPacket>;
  readonly #socketSessions: ExpiringMap<string, { readonly server: string; readonly text: string }>;
  /** The sessions that are restored, but whose sockets have not passed the middlewares yet. By socket id. */
  readonly #claims: ExpiringMap<string, Claim>;
  /** The last position of each sender, and when this server learned it. */
  readonly #senders = new Map<string, { readonly position: number; readonly at: number }>();
  /** The offsets of the last packets that were sent to each socket. */
  #histories = new WeakMap<Socket, string[]>();
  /** The recovered sockets to which the missed packets were sent. */
  readonly #caughtUp = new WeakSet<Socket>();
  #lastIndex = 0;

  constructor(group: AdapterGroup, maxDisconnectionMs: number) {
    this.#group = group;
    this.#retentionMs = maxDisconnectionMs + DETECTION_MS;
    this.#packets = new ExpiringMap(this.#retentionMs);
    this.#socketSessions = new ExpiringMap(maxDisconnectionMs);
    this.#claims = new ExpiringMap(this.#retentionMs);
  }

  get nextPosition(): number {
    return (this.#senders.get(this.#group.id)?.position ?? 0) + 1;
  }

  /** Stores a packet and returns its offset. A packet that could not be encoded has no `text`. */
  storePacket({ nsp, data }: AdapterMessage, server: string, text?: string): string {
    const { opts, position = 0 } = data;
    const offset = `${server}:${position}`;
    this.#senders.set(server, { position, at: performance.now() });
    if (text !== undefined) {
      this.#lastIndex++;
      this.#packets.set(offset, { nsp, opts, offset, index: this.#lastIndex, text }, text.length);
    }
    return offset;
  }

  recordDelivery(socket: Socket, offset: string): void {
    const history = this.#histories.get(socket);
    if (!history) {
      this.#histories.set(socket, [offset]);
      return;
    }
    history.push(offset);
    // Trimming moves the whole array, so it happens only once per `MAX_HISTORY` packets.
    if (history.length >= 2 * MAX_HISTORY) history.splice(0, MAX_HISTORY);
  }

  onMessage({ type, data }: AdapterMessage, from: string, text: string): void {
    const { pid = '', session, positions = [] } = data;
    if (type === 'sync') {
      this.sendPositions(from);
    } else if (type === 'session' && session) {
      this.#socketSessions.set(pid, { server: from, text }, text.length);
    } else if (type === 'session') {
      this.#socketSessions.delete(pid);
    } else if (type === 'positions') {
      for (const [server, position] of positions) this.#learnPosition(server, position, from);
    }
  }

  #learnPosition(server: string, position: number, from: string): void {
    const knownPosition = this.#senders.get(server)?.position ?? 0;
    if (server === from) {
      if (position > knownPosition) this.#senders.set(server, { position, at: performance.now() });
      return;
    }
    // `server` has left the group. A forwarded position never replaces a known one.
    if (knownPosition !== 0) return;
    // Backdate the position. Otherwise, the servers would forward it forever.
    this.#senders.set(server, { position, at: performance.now() - this.#retentionMs });
  }

  /** Sends the position of this server, and the positions of former servers, which cannot send their own. */
  sendPositions(to?: string): void {
    const isIncluded = (server: string): boolean => {
      if (server === this.#group.id) return true;
      return this.#hasLeft(server) && this.#isRecent(server);
    };
    const positions = this.#listPositions().filter(([server]) => isIncluded(server));
    this.#group.send({ type: 'positions', data: { positions } }, to);
  }

  persist(socket: Socket, { sid, pid, rooms, data }: Omit<Session, 'missedPackets'>): void {
    const history = this.#histories.get(socket)?.slice(-MAX_HISTORY);
    if (!history) return;
    const session = { sid, pid, rooms, data, history };
    this.#share({
      type: 'session',
      nsp: socket.nsp.name,
      data: { pid, session, positions: this.#listPositions() },
    });
  }

  /** Returns the session without its missed packets, which `sendMissed` sends. */
  async claim(nsp: string, pid: string, offset: string): Promise<Session | null> {
    // After this round trip, the session and all earlier packets have arrived, or are known to be lost.
    const error = await this.#group.request({ type: 'sync', data: {} });
    if (error) return null;
    this.#socketSessions.sweep();
    const stored = this.#socketSessions.get(pid);
    if (!stored) return null;
    const message = decodeMessage(stored.text);
    if (!message.data.session || message.nsp !== nsp) return null;
    const claim = { ...message.data, nsp, server: stored.server, offset };
    if (!this.#findMissed(claim)) return null;
    // A message without a session makes every server delete its copy.
    this.#share({ type: 'session', data: { pid } });
    this.#claims.set(message.data.session.sid, claim, stored.text.length);
    return { ...message.data.session, missedPackets: [] };
  }

  onConnect(socket: Socket): void {
    // A gap has appeared since `claim`. The client reconnects, and then gets a new session.
    if (socket.recovered && !this.#caughtUp.has(socket)) socket.conn.close();
  }

  /**
   * Sends the missed packets, once. Call it after the middlewares, so that no packet is missed while they run,
   * and before the CONNECT packet, which is the order of the built-in adapter.
   */
  sendMissed(socket: Socket): void {
    const claim = this.#claims.get(socket.id);
    if (!claim) return;
    const missed = this.#findMissed(claim);
    this.#claims.delete(socket.id);
    if (!missed) return;
    this.#caughtUp.add(socket);
    this.#histories.set(socket, [claim.offset]);
    for (const { offset, text } of missed) {
      const { type, data } = decodeMessage(text).data.packet as EventPacket;
      const packet = { type, data: [...data, offset] };
      // Socket.IO sends `missedPackets` with the same method.
      (socket as unknown as { packet(packet: unknown): void }).packet(packet);
      this.recordDelivery(socket, offset);
    }
  }

  /** Prevents recovery from all current offsets, even for sockets that still appear to be connected. */
  dropSocketSessions(): void {
    this.#histories = new WeakMap();
    this.#socketSessions.sweep(0);
    this.#claims.sweep(0);
  }

  sweep(): void {
    for (const map of [this.#packets, this.#socketSessions, this.#claims]) map.sweep();
    const oldestAt = performance.now() - 2 * this.#retentionMs;
    for (const [server, { at }] of this.#senders) {
      if (at < oldestAt && this.#hasLeft(server)) this.#senders.delete(server);
    }
  }

  /** Returns the packets that the client has missed, or `undefined` if there is a gap. */
  #findMissed(claim: Claim): StoredPacket[] | undefined {
    const { offset, session, positions } = claim;
    if (!session) return undefined;
    const start = session.history.indexOf(offset);
    if (start < 0) return undefined;
    const inFlight = session.history.slice(start + 1).map((id) => this.#packets.get(id));
    if (!inFlight.every((packet) => packet !== undefined)) return undefined;
    const reached = new Map(positions);
    const later: StoredPacket[] = [];
    for (const [sender, { position: last }] of this.#senders) {
      // The session may not list this sender. A recent sender has then started after the disconnection, so the
      // client has missed all its packets. Any other sender stopped long before, so the client has missed none.
      const unlistedPosition = this.#isRecent(sender) ? 0 : last;
      const reachedPosition = reached.get(sender) ?? unlistedPosition;
      const isThisServerBehind = reachedPosition > last;
      if (isThisServerBehind) return undefined;
      for (let next = reachedPosition + 1; next <= last; next++) {
        const packet = this.#packets.get(`${sender}:${next}`);
        if (!packet) return undefined;
        // A local broadcast reaches only the sockets of its sender.
        if (packet.opts?.flags?.local && sender !== claim.server) continue;
        if (packet.nsp === claim.nsp && matchesRooms(packet, session.rooms)) later.push(packet);
      }
    }
    return [...inFlight, ...later.sort((a, b) => a.index - b.index)];
  }

  #share(message: AdapterMessage): void {
    const text = this.#group.send(message);
    if (text !== undefined) this.onMessage(message, this.#group.id, text);
  }

  #hasLeft(server: string): boolean {
    return server !== this.#group.id && !this.#group.otherServers.has(server);
  }

  #isRecent(server: string): boolean {
    const learnedAt = this.#senders.get(server)?.at ?? -Infinity;
    return learnedAt > performance.now() - this.#retentionMs;
  }

  #listPositions(): [string, number][] {
    return Array.from(this.#senders, ([server, { position }]) => [server, position]);
  }
}
