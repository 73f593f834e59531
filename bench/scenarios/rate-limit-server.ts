/** One process of `rate-limit.ts`: Express with an embedded peer, and one route for each limit and mode. */
import type { AddressInfo } from 'node:net';
import express from 'express';
import { rateLimit } from 'express-rate-limit';
import { type ConfigInput, Peer } from '../../src/index.ts';
import { RumeurRateLimitStore } from '../../src/integrations/rate-limit.ts';
import { eventually } from '../../test/tools/eventually.ts';

export interface LimitedRoute {
  readonly path: string;
  readonly limit: number;
  readonly syncIntervalMs: number | undefined;
}

export interface LimitedServerSetup {
  readonly config: ConfigInput;
  readonly routes: readonly LimitedRoute[];
  readonly processes: number;
}

/** No window ends during a run. */
const WINDOW_MS = 3_600_000;

process.once('disconnect', () => process.exit());
const { config, routes, processes } = JSON.parse(process.argv[2] ?? '') as LimitedServerSetup;
const peer = await Peer.open(config);
await peer.set(String(peer.port), true);
await eventually('all peers replicate', async () => (await peer.keys().toArray()).length === processes);

const app = express();
for (const { path, limit, syncIntervalMs } of routes) {
  const store = new RumeurRateLimitStore(peer.bucket('limits'), { prefix: `${path}:`, syncIntervalMs });
  const limiter = rateLimit({
    limit,
    windowMs: WINDOW_MS,
    store,
    keyGenerator: (request) => request.get('x-user') ?? '',
  });
  app.get(path, limiter, (_request, response) => response.end());
}
const server = app.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
