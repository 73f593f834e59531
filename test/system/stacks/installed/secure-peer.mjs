// Runs the peer of secure.json, and prints its port and a token.
import { readFileSync } from 'node:fs';
import { Peer } from 'rumeur';

const peer = await Peer.open(JSON.parse(readFileSync('secure.json', 'utf8')));
const { token } = await peer.createToken('app', { grants: ['read,write default:c*'] });
console.log(JSON.stringify({ port: peer.port, token }));
