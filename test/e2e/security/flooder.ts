/** A process that floods a port from one address until it is killed. Arguments: the kind of flood, and the port. */
import { randomBytes, randomInt } from 'node:crypto';
import { once } from 'node:events';
import type { Socket } from 'node:net';
import { setTimeout as pause } from 'node:timers/promises';
import { Intruder, newcomer, requestOf, statusOf, swallows } from '../../tools/intruder.js';

/** So many attempts at a time, each followed by a round trip's pause, in milliseconds: up to 1,280 a second. */
const [AT_ONCE, PAUSE_MS] = [64, 50];
const peer = { port: Number(process.argv[3]) };
const key = newcomer();
const path = Array<number>(125_000).fill(1);

const spoil = (socket: Socket): Promise<unknown> =>
  once(socket.end(randomBytes(randomInt(1, 2000))).resume(), 'close');

const FLOODS = {
  connections: (he) => spoil(he.connect(peer)),
  'handshakes of TLS': (he) => he.encrypt(he.connect(peer)),
  proofs: async (he) => (await he.dial(peer)).claim(key),
  'bloated claims': async (he) => (await he.dial(peer)).claim(key, { path }),
  'garbage for a proof': async (he) => swallows((await he.dial(peer)).socket),
  'garbage below TLS': async (he) => swallows(await he.belowTls(peer, false)),
  'requests in a row': (he) => statusOf(he.connect(peer), requestOf('/rumeur/').repeat(1500)),
} satisfies Record<string, (he: Intruder) => Promise<unknown>>;
export type Flood = keyof typeof FLOODS;

async function flood(he: Intruder): Promise<never> {
  for (;;) {
    await Promise.allSettled([Promise.race([FLOODS[process.argv[2] as Flood](he), pause(3000)])]);
    he.leave();
    process.send?.('tried');
    await pause(PAUSE_MS);
  }
}

await Promise.all(Array.from({ length: AT_ONCE }, () => flood(new Intruder())));
