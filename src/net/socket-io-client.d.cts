export { io, Manager, type Socket } from 'socket.io-client';
export { NodeWebSocket } from 'engine.io-client';
