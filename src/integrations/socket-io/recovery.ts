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
import { ExpiringMap } from './expiring-map.js';
import { decodeMessage, type AdapterMessage, type EventPacket } from './message.js';
import type { AdapterGroup } from './adapter-group.js';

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

export class Recovery {
  readonly #group: AdapterGroup;
  readonly #retentionMs: number;
  readonly #packets: ExpiringMap<string, StoredPacket>;
  readonly #sessions: ExpiringMap<string, { readonly server: string; readonly text: string }>;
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
    this.#sessions = new ExpiringMap(maxDisconnectionMs);
    this.#claims = new ExpiringMap(this.#retentionMs);
  }

  get nextPosition(): number {
    return (this.#senders.get(this.#group.id)?.position ?? 0) + 1;
  }

  /** Stores a packet and returns its offset. A packet that could not be encoded has no `text`. */
  storePacket({ nsp, data: { opts, position = 0 } }: AdapterMessage, server: string, text?: string): string {
    const offset = `${server}:${position}`;
    this.#senders.set(server, { position, at: performance.now() });
    if (text !== undefined) {
      this.#packets.set(offset, { nsp, opts, offset, index: ++this.#lastIndex, text }, text.length);
    }
    return offset;
  }

  recordDelivery(socket: Socket, offset: string): void {
    const history = this.#histories.get(socket);
    if (!history) this.#histories.set(socket, [offset]);
    else if (history.push(offset) >= 2 * MAX_HISTORY) history.splice(0, MAX_HISTORY);
  }

  onMessage(
    { type, data: { pid = '', session, positions = [] } }: AdapterMessage,
    from: string,
    text: string,
  ): void {
    if (type === 'sync') {
      this.sendPositions(from);
    } else if (type === 'session' && session) {
      this.#sessions.set(pid, { server: from, text }, text.length);
    } else if (type === 'session') {
      this.#sessions.delete(pid);
    } else if (type === 'positions') {
      for (const [server, position] of positions) {
        const known = this.#senders.get(server)?.position ?? 0;
        // Backdate the position of a former member. Otherwise, the servers would forward it forever.
        const at = performance.now() - (server === from ? 0 : this.#retentionMs);
        if (server === from ? position > known : known === 0) this.#senders.set(server, { position, at });
      }
    }
  }

  /** Sends the position of this server, and the positions of former members, which cannot send their own. */
  sendPositions(to?: string): void {
    const { id, members } = this.#group;
    const isIncluded = (server: string): boolean =>
      server === id || (!members.has(server) && this.#isRecent(server));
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
  async restore(nsp: string, pid: string, offset: string): Promise<Session | null> {
    // After this round trip, the session and all earlier packets have arrived, or are known to be lost.
    if (await this.#group.request({ type: 'sync', data: {} })) return null;
    this.#sessions.sweep();
    const stored = this.#sessions.get(pid);
    const message = stored && decodeMessage(stored.text);
    if (!stored || !message?.data.session || message.nsp !== nsp) return null;
    const claim = { ...message.data, nsp, server: stored.server, offset };
    if (!this.#findMissed(claim)) return null;
    this.#share({ type: 'session', data: { pid } });
    this.#claims.set(message.data.session.sid, claim, stored.text.length);
    return { ...message.data.session, missedPackets: [] };
  }

  onConnect(socket: Socket): void {
    // A gap has appeared since `restore`. The client reconnects, and then gets a new session.
    if (socket.recovered && !this.#caughtUp.has(socket)) socket.conn.close();
  }

  /**
   * Sends the missed packets, once. Call it after the middlewares, so that no packet is missed while they run,
   * and before the CONNECT packet, which is the order of the built-in adapter.
   */
  sendMissed(socket: Socket): void {
    const claim = this.#claims.get(socket.id);
    const missed = claim && this.#findMissed(claim);
    this.#claims.delete(socket.id);
    if (!claim || !missed) return;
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
  dropSessions(): void {
    this.#histories = new WeakMap();
    this.#sessions.sweep(0);
    this.#claims.sweep(0);
  }

  sweep(): void {
    for (const map of [this.#packets, this.#sessions, this.#claims]) map.sweep();
    const { id, members } = this.#group;
    const oldestAt = performance.now() - 2 * this.#retentionMs;
    for (const [server, { at }] of this.#senders) {
      if (at < oldestAt && server !== id && !members.has(server)) this.#senders.delete(server);
    }
  }

  /** Returns the packets that the client has missed, or `undefined` if there is a gap. */
  #findMissed({ nsp, server, offset, session, positions }: Claim): StoredPacket[] | undefined {
    const start = session?.history.indexOf(offset) ?? -1;
    if (!session || start < 0) return undefined;
    const inFlight = session.history.slice(start + 1).map((id) => this.#packets.get(id));
    if (!inFlight.every((packet) => packet !== undefined)) return undefined;
    const reached = new Map(positions);
    const isJoined = (room: string): boolean => session.rooms.includes(room);
    const later: StoredPacket[] = [];
    for (const [sender, { position: last }] of this.#senders) {
      const position = reached.get(sender) ?? (this.#isRecent(sender) ? 0 : last);
      if (position > last) return undefined;
      for (let next = position + 1; next <= last; next++) {
        const packet = this.#packets.get(`${sender}:${next}`);
        if (!packet) return undefined;
        const { rooms = [], except = [], flags } = packet.opts ?? {};
        if (packet.nsp !== nsp || (flags?.local && sender !== server) || except.some(isJoined)) continue;
        if (rooms.length === 0 || rooms.some(isJoined)) later.push(packet);
      }
    }
    return [...inFlight, ...later.sort((a, b) => a.index - b.index)];
  }

  #share(message: AdapterMessage): void {
    const text = this.#group.send(message);
    if (text !== undefined) this.onMessage(message, this.#group.id, text);
  }

  #isRecent(server: string): boolean {
    return (this.#senders.get(server)?.at ?? -Infinity) > performance.now() - this.#retentionMs;
  }

  #listPositions(): [string, number][] {
    return Array.from(this.#senders, ([server, { position }]) => [server, position]);
  }
}
