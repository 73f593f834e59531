// Socket.IO's client by its CommonJS build, which loads in a fifth of the time of the other: that one brings second copies of
// the parsers along that the server has loaded already. In a file of its own kind, so that bundlers see what it requires.
const { io, Manager } = require('socket.io-client');
// Its usual transport in Node.js, which that build does not pass on.
const { NodeWebSocket } = require('engine.io-client');

exports.io = io;
exports.Manager = Manager;
exports.NodeWebSocket = NodeWebSocket;
