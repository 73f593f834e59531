import { toRumeurError } from '../src/model/base/errors.js';
import type { Connection } from '../src/client/connection.js';
import { isRecord } from '../src/client/connection-errors.js';
import { keepConnected, pauseReading } from './client.js';
import { printDiagnostic } from './output.js';
import type { CliSession } from './session.js';

/** Unread output above which the command stops reading from the peer. */
const MAX_BUFFERED_BYTES = 2 ** 20;

export interface StreamOptions {
  /** In which event the peer tells. */
  readonly event: string;
  /** Asks for it; again after each loss of the connection. */
  readonly begin: (client: Connection) => Promise<void>;
  /** Returns the text to print for one event; may be empty. */
  readonly show: (body: unknown) => string;
  /** What is said when the connection is back. */
  readonly again: string;
  /** Whether it goes on after this error. */
  readonly isOver?: (error: Error & { readonly code?: string }) => boolean;
}

/**
 * Prints the events of a peer until interrupted, and reconnects when the connection is lost.
 * While the reader of stdout is behind, the connection is paused and no new subscription starts.
 */
export async function printStream(session: CliSession, following: StreamOptions): Promise<void> {
  const { event, begin, show, again } = following;
  const client = await session.connect();
  await new Promise<void>((resolve, reject) => {
    process.once('SIGINT', resolve);
    process.once('SIGTERM', resolve);
    let resume: (() => void) | undefined;
    let isAskDeferred = false;
    client.socket.on(event, (body) => {
      try {
        const text = show(body);
        if (text !== '') process.stdout.write(text);
        if (process.stdout.writableLength > MAX_BUFFERED_BYTES) resume ??= pauseReading(client);
      } catch (thrown) {
        reject(toRumeurError(thrown));
      }
    });
    process.stdout.on('drain', () => {
      resume?.();
      resume = undefined;
      if (isAskDeferred) ask();
    });
    const ask = (): void => {
      isAskDeferred = resume !== undefined;
      if (isAskDeferred) return;
      begin(client).catch((thrown: unknown) => {
        const error = toRumeurError(thrown);
        // Lost again before the answer: the next connection begins anew.
        if (error.code !== 'PEER_UNREACHABLE') reject(error);
      });
    };
    client.socket.on('failed', (failure) => {
      const error = client.parseError(isRecord(failure) ? failure['error'] : failure);
      if (following.isOver?.(error) === false) ask();
      else reject(error);
    });
    keepConnected(client, {
      onLost: () => printDiagnostic(`lost the connection to ${client.url}; connecting again`),
      onRestored: () => {
        printDiagnostic(`connected to ${client.url} again; ${again}`);
        ask();
      },
      onRefused: reject,
    });
    ask();
  });
}
