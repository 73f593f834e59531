/** At 64 kbit/s, 2 KiB take half of the default election timeout. The usual 16 KiB would take 2 s. */
const TLS_RECORD_BYTES = 2_048;

/**
 * Lets the receiver see the progress of a slow transfer, which TLS delivers only in whole records.
 * It does nothing to a socket without TLS.
 * @param socket `null` on Bun, which does not expose the socket of a dialled WebSocket
 */
export function useSmallTlsRecords(socket: object | null): void {
  const tlsSocket: { setMaxSendFragment?(bytes: number): void } | null = socket;
  tlsSocket?.setMaxSendFragment?.(TLS_RECORD_BYTES);
}
