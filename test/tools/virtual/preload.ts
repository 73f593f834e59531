/**
 * A named import copies a function out of its module, so these functions are shims for good. Outside virtual time,
 * a shim changes nothing. Jest's sandbox cannot update a copy, so there this file must load first.
 */
import { type AnyFunction, getShim } from './patches.ts';

const IMPORTED_BY_NAME = {
  'timers/promises': ['setTimeout', 'setImmediate', 'setInterval'],
  fs: ['fdatasync', 'fsync', 'writev'],
  crypto: ['randomBytes', 'randomFillSync', 'randomInt', 'randomUUID'],
};

for (const [id, names] of Object.entries(IMPORTED_BY_NAME)) {
  // An import would make Jest copy the functions before they are shims.
  const exported = process.getBuiltinModule(id) as Record<string, AnyFunction>;
  for (const name of names) exported[name] = getShim(exported[name] as AnyFunction).proxy;
}
process.getBuiltinModule('module').syncBuiltinESMExports();
