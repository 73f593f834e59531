// One process of the application. Its arguments are `StoreSettings` and `AppOptions`, as JSON. It prints its
// port when it is ready, and exits when its stdin closes.
import { once } from 'node:events';
import type { AddressInfo } from 'node:net';
import { type AppOptions, createApp } from './create-app.ts';
import { openStores, type StoreSettings } from './open-stores.ts';
import { createShop } from './shop.ts';

/** Longer than a run, so that the server never closes a connection that a caller is about to use. */
const KEEP_ALIVE_MS = 600_000;

process.stdin.on('end', () => process.exit(0));
process.stdin.resume();

const [settings = '', options = '{}'] = process.argv.slice(2);
const stores = await openStores(JSON.parse(settings) as StoreSettings);
const appOptions = JSON.parse(options) as AppOptions;
const app = appOptions.isShop ? createShop(stores) : createApp(stores, appOptions);
const server = app.listen(0, '127.0.0.1');
server.keepAliveTimeout = KEEP_ALIVE_MS;
await once(server, 'listening');
const { port } = server.address() as AddressInfo;
process.stdout.write(`${port}\n`);
