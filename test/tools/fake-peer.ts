import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { Server, type Socket } from 'socket.io';
import {
  CLIENTS_PATH,
  LIBRARY_HANDSHAKE,
  LIMITS_EVENT,
  PROBE_EVENT,
} from '../../src/contract/client-handshake.ts';
import { CALLS_EVENT, REPLIES_EVENT } from '../../src/contract/pipelining.ts';

type Call = [id: number, event: string];

/** A server that completes the handshake of a library client, for tests of replies that no real peer sends. */
export class FakePeer {
  limits: object = { protocol: LIBRARY_HANDSHAKE.protocol, messageBytes: 1e6 };
  report: object = {
    id: 'a',
    identity: { name: 'c', peerIds: ['a'] },
    clockMs: 0,
    isServing: true,
    known: 1,
    reachable: 1,
    leaders: {},
  };
  /** Receives the calls of each packet, except probes. */
  onCalls: ((calls: Call[], socket: Socket) => void) | undefined;
  readonly #server = createServer();
  readonly #io = new Server(this.#server, { path: CLIENTS_PATH });

  /** Returns the address. */
  async listen(): Promise<string> {
    this.#io.on('connection', (socket) => {
      socket.on(CALLS_EVENT, (calls: Call[]) => this.#receive(calls, socket));
      socket.emit(LIMITS_EVENT, this.limits);
    });
    await once(this.#server.listen(0, '127.0.0.1'), 'listening');
    return `127.0.0.1:${(this.#server.address() as AddressInfo).port}`;
  }

  #receive(calls: Call[], socket: Socket): void {
    const probes = calls.filter(([, event]) => event === PROBE_EVENT);
    for (const [id] of probes) {
      socket.emit(REPLIES_EVENT, { replies: [[id, { ok: true, value: this.report }]] });
    }
    const others = calls.filter((call) => !probes.includes(call));
    if (others.length > 0) this.onCalls?.(others, socket);
  }

  close(): Promise<void> {
    return this.#io.close();
  }
}
