import { toStatusKey } from '../../../../src/connectors/state-bucket.ts';
import type { ConnectorStatus, Database } from '../../../../src/index.ts';
import { eventually } from '../../../tools/eventually.ts';

/** Creates the state bucket and writes a status as a runner does, for tests of the code that displays it. */
export async function publishStatus(
  db: Database,
  fields: Partial<ConnectorStatus> & { name: string },
): Promise<void> {
  const status: ConnectorStatus = {
    state: 'streaming',
    runner: 'one',
    from: 'default',
    to: 'postgres',
    lagMs: 0,
    delivered: 7,
    copies: 1,
    recordsPerSecond: 2,
    successRate: 1,
    deadLetters: 0,
    lastError: null,
    updatedAt: Date.now(),
    ...fields,
  };
  // The policy does not matter to readers, and this one needs no election.
  await db.createBucket('connectors');
  await eventually('the status is written', () =>
    db.set(toStatusKey(status.name), status, { bucket: 'connectors' }),
  );
}
