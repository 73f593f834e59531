import { tamedWebSocket } from '../../peer/transport/peer-dial.js';
import type { RawSocket } from '../../peer/transport/peer-link.js';
import { DIAL_FAILED, dialFailureOf } from '../../peer/transport/reasons.js';
import { Manager } from '../../peer/transport/socket-io-client.cjs';
import { MAX_REPORT_BYTES } from '../../wire/limits.js';

const WITHIN_MS = 700;

/** What was answered, not checked yet; or why nothing was. */
export type Knocked = { readonly report: unknown } | { readonly silence: string };

/** Asks a peer for its report as any client would. One whose disk is full has no links, and is the one that people must hear of. */
export function knock(url: string): Promise<Knocked> {
  return new Promise((resolve) => {
    let raw: RawSocket | undefined;
    const transports = [tamedWebSocket(MAX_REPORT_BYTES, (made) => (raw = made))];
    const socket = new Manager(url, { transports, reconnection: false }).socket('/');
    const timer = setTimeout(() => end({ silence: DIAL_FAILED.timeout }), WITHIN_MS);
    const end = (knocked: Knocked): void => {
      resolve(knocked);
      clearTimeout(timer);
      socket.disconnect();
      raw?.terminate();
    };
    socket.on('connect_error', (error) => end({ silence: dialFailureOf(error) }));
    socket.emit('report', (answer?: { value?: unknown } | null) => end({ report: answer?.value }));
  });
}
