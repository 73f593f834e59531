/** A seeded random scenario that runs against any adapter, and returns what the application observed. */
import { inspect } from 'node:util';
import type { Server } from 'socket.io';
import type { NamespaceAdapter } from '../../../../src/integrations/socket-io/create-adapter.ts';
import fc from '../../../tools/properties.ts';
import { type AdapterFixture, PATIENT_MS, type TestClient, type TestServer } from './fixture.ts';

const CLIENTS = 6;
const STEPS = 100;

/** What a scenario draws from. */
export interface ScenarioDomain {
  readonly actions: readonly (keyof typeof ACTIONS)[];
  readonly rooms: readonly unknown[];
  /** The arguments of events and of their acknowledgements. */
  readonly event: fc.Arbitrary<unknown>;
  /** The values of `socket.data`, and the arguments of `serverSideEmit`. */
  readonly data: fc.Arbitrary<unknown>;
}

interface ScenarioStep extends TestClient {
  readonly io: Server;
  readonly target: ReturnType<Server['to']>;
  readonly room: string;
  readonly event: unknown;
  readonly data: unknown;
}

/** Shows a value with its types. Unlike `toStrictEqual`, it ignores the realm that has created the value. */
export const show = (value: unknown): string => inspect(value, { depth: null, breakLength: Infinity });

const ACTIONS = {
  join: ({ socket, room }) => socket.join(room),
  leave: ({ socket, room }) => socket.leave(room),
  socketsJoin: ({ target, room }) => target.socketsJoin(room),
  socketsLeave: ({ target, room }) => target.socketsLeave(room),
  emit: ({ target, event }) => target.emit('event', event),
  emitToOthers: ({ socket, room, event }) => socket.to(room).emit('event', event, event),
  emitWithAck: ({ target, event }) => target.timeout(PATIENT_MS).emitWithAck('echo', event),
  serverSideEmit: ({ io, data }) => io.serverSideEmitWithAck('echo', data),
  async fetchSockets({ socket, target, data }) {
    socket.data = { data };
    const sockets = await target.fetchSockets();
    return sockets.map((found): unknown[] => [found.id, found.rooms, found.data, found.handshake.auth]);
  },
  async allRooms({ io }) {
    const { adapter } = io.sockets;
    if (!('allRooms' in adapter)) return [...adapter.rooms.keys()];
    const rooms = await (adapter as NamespaceAdapter).allRooms();
    return [...rooms];
  },
} satisfies Record<string, (step: ScenarioStep) => unknown>;

export const ALL_ACTIONS = Object.keys(ACTIONS) as (keyof typeof ACTIONS)[];

const echo = (value: unknown, ack: (response: unknown) => void): void => ack(value);

function drawSteps({ actions, rooms, event, data }: ScenarioDomain, seed: number) {
  const room = fc.constantFrom(...(rooms as string[]));
  const step = fc.record({
    action: fc.constantFrom(...actions),
    actor: fc.nat(CLIENTS - 1),
    to: fc.array(room, { maxLength: 3 }),
    except: fc.array(room, { maxLength: 1 }),
    room,
    event,
    data,
  });
  return fc.sample(step, { seed, numRuns: STEPS });
}

export async function runScenario(
  fixture: AdapterFixture,
  servers: readonly TestServer[],
  domain: ScenarioDomain,
  seed: number,
): Promise<string[]> {
  const clients: TestClient[] = [];
  for (let index = 0; index < CLIENTS; index++) {
    const server = servers[index % servers.length] as TestServer;
    clients.push(await fixture.addClient(server, '/', { index }));
  }
  for (const { client } of clients) client.on('echo', echo).on('barrier', echo);
  for (const { io } of servers) io.on('echo', echo);
  const showWithoutIds = (value: unknown): string => {
    let text = show(value);
    for (const [index, { socket }] of clients.entries()) {
      text = text.replaceAll(socket.id, `client ${index}`);
    }
    return text;
  };

  const log: string[] = [];
  for (const { action, actor, to, except, ...values } of await drawSteps(domain, seed)) {
    const client = clients[actor] as TestClient;
    const io = client.socket.nsp.server;
    const result: unknown = await ACTIONS[action]({
      ...client,
      ...values,
      io,
      target: io.to(to).except(except),
    });
    await io.timeout(PATIENT_MS).emitWithAck('barrier', 0);
    // The Redis adapter applies a change of rooms only when its own message comes back.
    await io.fetchSockets();
    log.push(`${action} to ${show(to)} except ${show(except)}`);
    if (Array.isArray(result)) log.push(...result.map(showWithoutIds).sort());
    for (const { events, socket } of clients) {
      const received = events.splice(0).filter(([name]) => name !== 'barrier');
      log.push(showWithoutIds({ received, rooms: socket.rooms }));
    }
  }
  return log;
}
