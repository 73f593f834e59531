/** A further process of the application. It opens the shared peer whose config is the first argument. */
import { type ConfigInput, openShared } from '../../../../src/index.ts';

const REPORT_AFTER_MS = 30_000;

const [config = '', kind] = process.argv.slice(2);
const db = await openShared(JSON.parse(config) as ConfigInput, { canOwn: kind !== 'busy' });

// The process must exit by itself after `close`.
process.once('SIGTERM', () => {
  // A temporary peer reports the writes that it could not hand over, and closes anyway.
  db.close().catch(console.error);
  const report = (): void => console.error('still running, with', process.getActiveResourcesInfo());
  setTimeout(report, REPORT_AFTER_MS).unref();
});
console.log('ready');
