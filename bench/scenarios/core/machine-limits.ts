import { close, fdatasync, open, write } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { Worker } from 'node:worker_threads';
import { Server } from 'socket.io';
import { formatNumber } from '../../harness/stats.ts';
import type { BenchRound, BenchScenario } from './scenario.ts';

const DURATION_MS = 1_000;
/** A message of about the size of one value, including its frame overhead. */
const MESSAGE = Buffer.alloc(160, 'x');

/** Measures the limits of the machine: messages per second over Socket.IO, and file flushes per second. */
export const limits: BenchScenario = {
  name: 'limits',
  async run({ rounds, freshDir, progress }): Promise<BenchRound[]> {
    const results: BenchRound[] = [];
    for (let round = 1; round <= rounds; round++) {
      progress(`limits, round ${round} of ${rounds}`);
      const flushes = await measureFlushRate(join(await freshDir(), 'file'));
      results.push({ fsync: { flushes, messages: await measureMessageRate() } });
    }
    return results;
  },
  formatNote(rounds) {
    const best = (figure: string): string => {
      const rates = rounds.map(({ fsync }) => fsync?.[figure] ?? 0);
      return formatNumber(Math.max(...rates));
    };
    return `Machine limits: ${best('messages')} small messages/s over one Socket.IO connection, ${best('flushes')} file flushes/s.`;
  },
};

/** Returns the rate of sequential flushes, each after a small append. */
async function measureFlushRate(path: string): Promise<number> {
  const file = await promisify(open)(path, 'a');
  const end = performance.now() + DURATION_MS;
  let count = 0;
  for (; performance.now() < end; count++) {
    await promisify(write)(file, MESSAGE);
    await promisify(fdatasync)(file);
  }
  await promisify(close)(file);
  return (1000 * count) / DURATION_MS;
}

/** Returns the rate of messages that a client in a worker thread receives. */
async function measureMessageRate(): Promise<number> {
  const http = createServer();
  const server = new Server(http, {
    transports: ['websocket'],
    perMessageDeflate: false,
    serveClient: false,
  });
  await new Promise<void>((resolve) => http.listen(0, '127.0.0.1', resolve));
  const { port } = http.address() as AddressInfo;
  const counter = new Worker(new URL('message-counter.ts', import.meta.url), { workerData: port });
  try {
    return await new Promise((resolve, reject) => {
      counter.once('error', reject);
      counter.once('message', (count: number) => resolve((1000 * count) / DURATION_MS));
      server.on('connection', (socket) => {
        const end = performance.now() + DURATION_MS;
        const send = (): void => {
          for (let i = 0; i < 100; i++) socket.emit('message', MESSAGE);
          // Wait until the socket has drained before sending more.
          if (performance.now() < end) socket.conn.once('drain', send);
          else socket.emit('end');
        };
        send();
      });
    });
  } finally {
    await counter.terminate();
    await server.close();
  }
}
