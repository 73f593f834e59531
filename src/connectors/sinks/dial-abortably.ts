import { AsyncLocalStorage } from 'node:async_hooks';
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import type { Socket } from 'node:net';
import { whenAborted } from '../../plumbing/async/abort.ts';

const NEW_SOCKETS = 'net.client.socket';

/**
 * Runs `dial`, and destroys its sockets if it fails or `parent` is aborted first. The NATS client takes no signal.
 * Version 3.5 closes the socket of a silent server after its own timeout, but the oldest supported one does not.
 */
export async function dialAbortably<T>(parent: AbortSignal, dial: () => Promise<T>): Promise<T> {
  parent.throwIfAborted();
  const dialing = new AbortController();
  const { signal } = dialing;
  const cancel = whenAborted(parent, () => dialing.abort());
  const isDialing = new AsyncLocalStorage<boolean>();
  const track = (message: unknown): void => {
    if (isDialing.getStore() !== true) return;
    const { socket } = message as { socket: Socket };
    const destroy = (): void => void socket.destroy();
    // The socket is about to connect, which would undo an immediate `destroy`.
    if (signal.aborted) queueMicrotask(destroy);
    else signal.addEventListener('abort', destroy, { once: true });
  };
  subscribe(NEW_SOCKETS, track);
  try {
    return await isDialing.run(true, dial);
  } catch (thrown) {
    dialing.abort();
    throw thrown;
  } finally {
    cancel();
    unsubscribe(NEW_SOCKETS, track);
  }
}
