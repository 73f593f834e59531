/**
 * The parts of the client that load on first use. They share one entry point, because a second one would make
 * a bundler split the eager code into more chunks, which compress worse.
 */
export { connectCluster } from './cluster/connect-cluster.js';
export { requestLock } from './locks/request-lock.js';
export { runTransaction } from './transactions/run-transaction.js';
