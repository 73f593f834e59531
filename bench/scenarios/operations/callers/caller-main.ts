// A process of the operations benchmark. The runner calls the driver's methods over Node's IPC channel.
import { serveDriver } from '../../../harness/driver-process.ts';
import { CallerDriver } from './caller-driver.ts';

serveDriver(new CallerDriver());
