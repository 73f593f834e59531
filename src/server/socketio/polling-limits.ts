/** The limits on a request in which a polling client sends its packets. */
import type { ServerOptions, Socket } from 'socket.io';
import { getMaxTransferMs } from '../../model/base/supported-links.ts';
import { countPacketSeparators, onPollingUpload } from '../../net/engine-internals.ts';
import { findMemoryError } from '../../services/dispatcher.ts';

/** On a slow link, each TCP segment is a chunk. This is the smallest usual payload of a segment. */
const MIN_CHUNK_BYTES = 512;
/** The default of Engine.IO. */
const DEFAULT_MAX_CHUNKS = 10_000;
/** The heap that Engine.IO and Socket.IO need for a packet, until the peer has responded to it. */
const PACKET_BYTES = 1024;

/** Lets the largest request pass the slowest link. The heartbeat ends a stalled request much sooner. */
export const getPollingOptions = (maxBytes: number): Partial<ServerOptions> => ({
  httpRequestBodyTimeout: 2 * getMaxTransferMs(maxBytes),
  maxBufferedChunks: Math.max(DEFAULT_MAX_CHUNKS, Math.ceil(maxBytes / MIN_CHUNK_BYTES)),
});

/** Closes a connection whose request has more packets than the heap can hold. Engine.IO decodes them all at once. */
export function limitPolledPackets(connection: Socket['conn']): void {
  onPollingUpload(connection, (request) => {
    let packets = 0;
    request.prependListener('data', (chunk: Buffer) => {
      packets += countPacketSeparators(chunk);
      if (findMemoryError(PACKET_BYTES * packets)) request.destroy();
    });
  });
}
