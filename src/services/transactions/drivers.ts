/** Bundles the two drivers, so that one dynamic import loads both. */
export { commitTransaction } from './commit-transaction.js';
export { TransactionRecovery } from './transaction-recovery.js';
