/**
 * A process that floods a port from one address until it is killed. Arguments: the kind of flood, and the
 * port.
 */
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import {
  Intruder,
  createUnknownIdentity,
  buildRequest,
  requestStatus,
  acceptsGarbage,
} from '../../tools/intruder.ts';
import { Random } from '../../../src/model/base/random.ts';
import { drawBytes } from '../../tools/seeds.ts';

/**
 * The number of concurrent attempts, and the pause after each attempt in milliseconds. The pause simulates a
 * network round trip. Together they allow up to 1,280 attempts per second.
 */
const CONCURRENCY = 64;
const PAUSE_MS = 50;
const peer = { port: Number(process.argv[3]) };
const key = createUnknownIdentity();
const random = Random.fromNumber(1);
const bloatedPath = Array<number>(125_000).fill(1);

const sendGarbage = (socket: Socket): Promise<unknown> => {
  const length = random.integer(1, 1999);
  socket.end(drawBytes(length, random));
  socket.resume();
  return once(socket, 'close');
};

const FLOODS = {
  connections: (intruder) => sendGarbage(intruder.connect(peer)),
  'TLS handshakes': (intruder) => intruder.encrypt(intruder.connect(peer)),
  proofs: async (intruder) => (await intruder.dial(peer)).claim(key),
  'bloated claims': async (intruder) => (await intruder.dial(peer)).claim(key, { path: bloatedPath }),
  'garbage instead of a proof': async (intruder) => acceptsGarbage((await intruder.dial(peer)).socket),
  'garbage below TLS': async (intruder) => acceptsGarbage(await intruder.belowTls(peer, 'client')),
  'pipelined requests': (intruder) =>
    requestStatus(intruder.connect(peer), buildRequest('/rumeur/').repeat(1500)),
} satisfies Record<string, (intruder: Intruder) => Promise<unknown>>;
export type Flood = keyof typeof FLOODS;

async function flood(intruder: Intruder): Promise<never> {
  for (;;) {
    const attempt = FLOODS[process.argv[2] as Flood];
    const endedOrTimedOut = Promise.race([attempt(intruder), pause(3000)]);
    await Promise.allSettled([endedOrTimedOut]);
    intruder.close();
    process.send?.('tried');
    await pause(PAUSE_MS);
  }
}

await Promise.all(Array.from({ length: CONCURRENCY }, () => flood(new Intruder())));
