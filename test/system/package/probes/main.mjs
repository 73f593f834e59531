// node main.mjs <library>: uses Rumeur with the installed version of that library, and prints "works".
// Each adapter gets the promise of a database and the name of a bucket.
import { Peer } from 'rumeur';
import { DRIVER_PROBES } from './drivers.mjs';
import { FRAMEWORK_PROBES } from './frameworks.mjs';
import { STORE_PROBES } from './stores.mjs';

const probes = { ...DRIVER_PROBES, ...FRAMEWORK_PROBES, ...STORE_PROBES };
const buckets = { app: {}, sharded: { shards: 4 }, limits: { policy: 'counter' } };
await probes[process.argv[2]](Peer.open({ port: 0, storage: 'memory', buckets, log: { level: 'silent' } }));
console.log('works');
process.exit();
