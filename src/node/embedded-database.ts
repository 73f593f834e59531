import type { CallGuard } from '../client/call-guard.js';
import { createDatabase } from '../client/create-database.js';
import { requestLock } from '../client/locks/request-lock.js';
import type { Database } from '../contract/database.js';

/** Creates a `Database` that runs in the peer's process, and so never loads the cluster client. */
export const createEmbeddedDatabase = (guard: CallGuard): Database =>
  createDatabase(guard, {
    requestLock,
    runTransaction: async (...args) => {
      const { runTransaction } = await import('../client/transactions/run-transaction.js');
      return runTransaction(...args);
    },
  });
