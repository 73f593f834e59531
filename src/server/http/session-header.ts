/** Carries session tokens in the header `Rumeur-Session`, in both directions. */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Action, Reply } from '../../contract/operation.ts';
import { NEW_SESSION_TOKEN } from '../../model/base/session-token.ts';
import type { FullCaller } from '../../services/dispatcher.ts';
import type { HttpCall } from './request.ts';

export const SESSION_HEADER = 'rumeur-session';

export const readSessionHeader = ({ headers }: FastifyRequest): string | undefined =>
  headers[SESSION_HEADER]?.toString();

/** Adds the request's token to a call. A write without a token starts a session, but a read does not. */
export function addSession(call: HttpCall, { access }: Action, request: FastifyRequest): HttpCall {
  let session = readSessionHeader(request);
  if (access === 'write') session ??= NEW_SESSION_TOKEN;
  if (session === undefined) return call;
  return { ...call, options: Object.assign({ session }, call.options) };
}

/** Sends the new token, or repeats the request's token if the call has not changed it. */
export function setSessionHeader(
  { sessions }: FullCaller['services'],
  reply: FastifyReply,
  { session }: Pick<Reply, 'session'>,
): void {
  const token = session === undefined ? readSessionHeader(reply.request) : sessions.shorten(session);
  if (token !== undefined) reply.header(SESSION_HEADER, token);
}
