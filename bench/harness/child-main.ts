// The child process that hosts a peer. The runner calls the driver's methods over Node's IPC channel.
import { sendNotice, serveDriver } from './driver-process.ts';
import { PeerDriver } from './peer-driver.ts';
import { countWireBytes } from './wire-bytes.ts';

countWireBytes();
serveDriver(new PeerDriver(sendNotice));
