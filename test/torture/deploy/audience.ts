/**
 * The Socket.IO clients of the application. A connection must receive every broadcast that was requested after it
 * had opened, unless the step stops its server. If its server changes peers, the event `reload` may replace them.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import { io, type Socket } from 'socket.io-client';
import { eventually } from '../../tools/eventually.ts';
import type { UserEvents } from './app-protocol.ts';
import type { Recorder } from './recorder.ts';

/** A broadcast that takes longer counts as missed. */
const DELIVERY_TIMEOUT_MS = 5000;
const RECONNECTION = { reconnectionDelay: 100, reconnectionDelayMax: 200 };

interface Broadcast {
  readonly id: number;
  readonly sentAt: number;
  readonly confirmedAt: number;
  readonly sender: string;
}

interface UserConnection {
  readonly appName: string;
  readonly openedAt: number;
  readonly received: Set<number>;
  reloadedAt: number;
  isClosed: boolean;
}

/** The processes of the application that a step affects, by name. */
export interface StepImpact {
  readonly stops?: readonly string[];
  /** Their peer is killed, or may be, so their last broadcasts can be lost without a report. */
  readonly mayLosePeer?: readonly string[];
  readonly mayChangePeers?: readonly string[] | 'all';
}

export class Audience {
  readonly #recorder: Recorder;
  readonly #sockets = new Map<string, Socket<UserEvents>>();
  readonly #connections = new Set<UserConnection>();
  readonly #unchecked: Broadcast[] = [];

  constructor(recorder: Recorder) {
    this.#recorder = recorder;
  }

  /** Adds a client, which reconnects until it is removed. */
  add(name: string, url: string, ca: string): void {
    const socket: Socket<UserEvents> = io(url, {
      transports: ['websocket'],
      forceNew: true,
      ca,
      ...RECONNECTION,
    });
    this.#sockets.set(name, socket);
    socket.on('hello', (appName) => {
      const received = new Set<number>();
      const connection = { appName, openedAt: performance.now(), received, reloadedAt: 0, isClosed: false };
      this.#connections.add(connection);
      socket.on('news', (id) => {
        received.add(id);
        this.#recorder.deliveries++;
      });
      socket.on('reload', () => {
        connection.reloadedAt = performance.now();
      });
      socket.once('disconnect', () => {
        connection.isClosed = true;
        socket.off('news').off('reload');
      });
    });
  }

  remove(name: string): void {
    this.#sockets.get(name)?.disconnect();
    this.#sockets.delete(name);
  }

  /** Call it when the application has confirmed a broadcast. */
  expect(broadcast: Broadcast): void {
    this.#unchecked.push(broadcast);
  }

  /** Call it after each step. It waits for the confirmed broadcasts, and records those that do not arrive. */
  async check({ stops = [], mayLosePeer = [], mayChangePeers = [] }: StepImpact): Promise<void> {
    const sockets = [...this.#sockets.values()];
    await eventually('all sockets are connected', () => sockets.every(({ connected }) => connected));
    const mayBeLost = ({ sender, sentAt, confirmedAt }: Broadcast): boolean =>
      mayLosePeer.includes(sender) && this.#recorder.wasInFlightAtKill(sentAt, confirmedAt);
    const broadcasts = this.#unchecked.splice(0).filter((broadcast) => !mayBeLost(broadcast));
    const deadline = performance.now() + DELIVERY_TIMEOUT_MS;
    for (const connection of this.#connections) {
      const { appName, openedAt, received } = connection;
      if (connection.isClosed) {
        this.#connections.delete(connection);
        if (!stops.includes(appName)) {
          this.#recorder.addProblem('failed steps', `${appName} dropped a socket`);
        }
        continue;
      }
      const mayReload = mayChangePeers === 'all' || mayChangePeers.includes(appName);
      const isMissing = ({ id, sentAt }: Broadcast): boolean => sentAt > openedAt && !received.has(id);
      const isReported = ({ sentAt }: Broadcast): boolean => mayReload && connection.reloadedAt > sentAt;
      while (!broadcasts.filter(isMissing).every(isReported) && performance.now() < deadline) await sleep(20);
      for (const broadcast of broadcasts.filter(isMissing)) {
        if (isReported(broadcast)) {
          this.#recorder.reportedMisses++;
        } else {
          this.#recorder.addProblem(
            'missed broadcasts',
            `${broadcast.id} from ${broadcast.sender} at ${appName}`,
          );
        }
      }
    }
  }

  close(): void {
    for (const name of this.#sockets.keys()) this.remove(name);
  }
}
