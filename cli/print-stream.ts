import { toRumeurError } from '../src/model/base/errors.js';
import type { Connection } from '../src/client/connection.js';
import { isRecord } from '../src/client/connection-errors.js';
import { pauseReading } from './connection.js';
import { printDiagnostic, writeOutput } from './output.js';
import type { CliSession } from './cli-session.js';
import type { ItemOf, StreamName } from '../src/contract/operations/operation-map.js';

/**
 * The command stops reading from the peer when more than this many bytes are waiting to be written to stdout.
 */
const MAX_BUFFERED_BYTES = 2 ** 20;

export interface StreamOptions<N extends StreamName> {
  /** The Socket.IO event to print: `change` for a watch, and `message` for a subscription. */
  readonly event: { watch: 'change'; subscribe: 'message' }[N];
  /** Starts the subscription. Called again after each reconnection. */
  readonly subscribe: (client: Connection) => Promise<void>;
  /** Returns the text to print for one event. The text may be empty. */
  readonly format: (body: ItemOf<N, 'raw'>) => string;
  /** Appended to the message that reports a reconnection. */
  readonly reconnectNote: string;
  /** Returns whether an error ends the stream. After a non-fatal error, the command subscribes again. */
  readonly isFatal: (error: Error & { readonly code?: string }) => boolean;
}

/**
 * Prints a peer's events until the user interrupts the command, and reconnects to any endpoint if the
 * connection is lost. While stdout is backed up, the connection is paused and no new subscription is started.
 */
export async function printStream<N extends StreamName>(
  cliSession: CliSession,
  options: StreamOptions<N>,
): Promise<void> {
  const { event, subscribe, format, reconnectNote } = options;
  let client = await cliSession.connect();
  await new Promise<void>((resolve, reject) => {
    process.once('SIGINT', resolve);
    process.once('SIGTERM', resolve);
    /** Present while the connection is paused. */
    let resume: (() => void) | undefined;
    let isSubscribeDeferred = false;
    const onEvent = (body: ItemOf<N, 'raw'>): void => {
      try {
        const text = format(body);
        if (text !== '') writeOutput(text);
        if (process.stdout.writableLength > MAX_BUFFERED_BYTES) resume ??= pauseReading(client);
      } catch (thrown) {
        reject(toRumeurError(thrown));
      }
    };
    process.stdout.on('drain', () => {
      resume?.();
      resume = undefined;
      if (!isSubscribeDeferred) return;
      isSubscribeDeferred = false;
      trySubscribe();
    });
    const trySubscribe = (): void => {
      const isPaused = resume !== undefined;
      if (isPaused) {
        // The `drain` listener subscribes when the pause ends.
        isSubscribeDeferred = true;
        return;
      }
      subscribe(client).catch((thrown: unknown) => {
        const error = toRumeurError(thrown);
        // `PEER_UNREACHABLE` means that the connection dropped before the response. Ignore it, because the
        // command subscribes again after reconnecting.
        if (error.code !== 'PEER_UNREACHABLE') reject(error);
      });
    };
    const onFailed = (failure: unknown): void => {
      const body = isRecord(failure) ? failure['error'] : failure;
      const error = client.parseError(body);
      if (options.isFatal(error)) reject(error);
      else trySubscribe();
    };
    const listen = (): void => {
      client.socket.on<string>(event, onEvent).on('failed', onFailed);
      client.socket.on('gap', () => printDiagnostic('messages from another peer may be missing here'));
      trySubscribe();
    };
    const started = cliSession.keepConnected(client, {
      onLost: ({ url }) => printDiagnostic(`lost the connection to ${url}; reconnecting`),
      onReconnected: (connection) => {
        client = connection;
        printDiagnostic(`reconnected to ${client.url}; ${reconnectNote}`);
        listen();
      },
      onRefused: reject,
    });
    const onStarted = (): void => {
      // If the connection is already lost, `onReconnected` starts the stream.
      if (client.isOpen) listen();
    };
    started.then(onStarted, reject);
  });
}
