import type { IncomingMessage } from 'node:http';
import type { Duplex } from 'node:stream';
import { type WebSocket, WebSocketServer } from 'ws';
import { useSmallTlsRecords } from '../model/base/tls-records.js';

/**
 * Returns a class for the `wsEngine` option, which is the public way to reach the WebSockets of Engine.IO.
 * @param onWebSocket receives each WebSocket before Engine.IO does, however long the upgrade took
 */
export function createWebSocketEngine(
  onWebSocket: (websocket: WebSocket, request: IncomingMessage) => void,
): new () => WebSocketServer {
  return class extends WebSocketServer {
    override handleUpgrade(
      request: IncomingMessage,
      socket: Duplex,
      head: Buffer,
      accept: (websocket: WebSocket, request: IncomingMessage) => void,
    ): void {
      super.handleUpgrade(request, socket, head, (websocket) => {
        useSmallTlsRecords(socket);
        onWebSocket(websocket, request);
        accept(websocket, request);
      });
    }
  };
}
