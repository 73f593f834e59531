/** The result schemas of `clients`. They drop unknown fields, because they also parse the responses of peers. */
import * as z from 'zod';
import { count, type Infer } from './shared-reply-fields.ts';

const caller = {
  token: z.string().nullable().describe('the name of the token; null without a token'),
  address: z.string().nullable().describe('the IP address; null for the embedded library and a local socket'),
  transport: z.enum(['socket.io', 'http', 'embedded']),
};

const clientInfo = z.object({
  ...caller,
  port: count.nullable().describe('the port of the client; null for a group, and behind a trusted proxy'),
  isGroup: z
    .boolean()
    .describe('whether the row sums the HTTP requests or closed connections of a token and address'),
  ageMs: count,
  calls: count,
  writes: count.describe('the calls that need write access'),
  callsPerSecond: z.number().describe('the average of the last 2 to 4 seconds'),
  bytesIn: count,
  bytesOut: count,
  lastOperation: z.string().nullable(),
});
export type ClientInfo = Infer<typeof clientInfo>;

const clearInfo = z.object({
  ...caller,
  at: count.describe('when the call ended, in milliseconds since 1970'),
  bucket: z.string(),
  range: z.string().describe('the selected keys, in words'),
  count: count.describe('the number of deleted keys; a lower bound if the call failed'),
  outcome: z.string().describe('"ok" or an error code'),
});
export type ClearInfo = Infer<typeof clearInfo>;

export const peerClients = z.object({
  total: count,
  clients: z.array(clientInfo),
  clears: z.array(clearInfo),
});
export type PeerClients = Infer<typeof peerClients>;

const peer = z.string().describe('the name of the peer that the client called');

const isCaller = z.literal(true).exactOptional().describe('marks the connection that asked for this list');

export const clientList = z.object({
  total: count.describe('the number of clients, including those beyond the limit'),
  clients: z.array(clientInfo.extend({ peer, isCaller })).describe('the busiest first'),
  clears: z.array(clearInfo.extend({ peer })).describe('the latest calls of `clear`, newest first'),
  silentPeers: z.array(z.string()).describe('the peers that did not report their clients'),
});
export type ClientList = Infer<typeof clientList>;
