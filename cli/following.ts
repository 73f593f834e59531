import { toRumeurError } from '../src/data/base/errors.js';
import { bodyError, isRecord, type PeerClient } from './client.js';
import { note } from './output.js';
import type { Session } from './session.js';

export interface Following {
  /** In which event the peer tells. */
  readonly event: string;
  /** Asks for it; again after each loss of the connection. */
  readonly begin: (client: PeerClient) => Promise<void>;
  readonly show: (body: unknown) => Promise<void>;
  /** What is said when the connection is back. */
  readonly again: string;
  /** Whether it goes on after this error. */
  readonly isOver?: (error: Error & { readonly code?: string }) => boolean;
}

/** Prints what a peer tells, over every loss of the connection, until interrupted. */
export async function follow(session: Session, following: Following): Promise<void> {
  const { event, begin, show, again } = following;
  const client = await session.connect({ reconnect: true });
  await new Promise<void>((resolve, reject) => {
    process.once('SIGINT', resolve);
    process.once('SIGTERM', resolve);
    client.on(event, (body) => {
      show(body).catch(reject);
    });
    const ask = (): void => {
      begin(client).catch((thrown: unknown) => {
        const error = toRumeurError(thrown);
        // Lost again before the answer: the next connection begins anew.
        if (error.code !== 'PEER_UNREACHABLE') reject(error);
      });
    };
    client.on('failed', (failure) => {
      const error = bodyError(isRecord(failure) ? failure['error'] : failure, `${event} failed`);
      if (following.isOver?.(error) === false) ask();
      else reject(error);
    });
    client.onConnection(
      () => note(`lost the connection to ${client.url}; connecting again`),
      () => {
        note(`connected to ${client.url} again; ${again}`);
        ask();
      },
      reject,
    );
    ask();
  });
}
