// The child process that hosts a peer. The runner calls the driver's methods over Node's IPC channel.
import { type DriverCall, type DriverMessage, PeerDriver } from './peer-driver.ts';
import { countWireBytes } from './wire-bytes.ts';

const send = (message: DriverMessage): void => void process.send?.(message);

countWireBytes();
const driver = new PeerDriver((arrival) => send({ arrival }));

process.on('message', (message) => {
  const { id, method, argument } = message as DriverCall;
  const invoke = driver[method].bind(driver) as (argument: unknown) => Promise<unknown>;
  invoke(argument).then(
    (answer) => {
      send({ id, answer });
      if (method === 'close') process.disconnect?.();
    },
    (error: unknown) => {
      const stack = error instanceof Error ? error.stack : undefined;
      send({ id, error: stack ?? String(error) });
    },
  );
});
// Exit explicitly, because a peer that was not closed keeps listening.
process.on('disconnect', () => process.exit(0));
