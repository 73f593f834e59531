// A job that runs on one process, after each midnight UTC. It posts a summary of the previous day.
/** @import { Peer } from 'rumeur' */
import { countMessages, DAY_MS, storeMessage } from './messages.mjs';

/** Runs the job if it is due. Every process calls this function often. @param {Peer} db */
export async function runNightlyJob(db) {
  const jobs = db.bucket('exact');
  const midnight = Math.floor(Date.now() / DAY_MS) * DAY_MS;

  await db.locks.request('nightly', { ifAvailable: true }, async (lock) => {
    if (!lock) return;
    const last = await jobs.entry('job:nightly');
    if (last && Number(last.value) >= midnight) return;

    const day = new Date(midnight - DAY_MS).toISOString().slice(0, 10);
    const text = `Messages on ${day}: ${await countMessages(db, midnight - DAY_MS, midnight)}.`;
    // The job repeats if this process crashes now. The fixed id makes that harmless.
    await storeMessage(db, { id: `${midnight}-summary`, user: 'Nightly job', server: db.name, text });
    console.log(`${db.name} ran the nightly job for ${day}.`);

    await jobs.set('job:nightly', midnight, { ifVersion: last?.version ?? null });
  });
}
