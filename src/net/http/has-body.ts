import type { IncomingMessage } from 'node:http';

/** Returns whether a request announces a body that is not empty (RFC 9112, section 6.3). */
export const hasBody = ({ headers }: IncomingMessage): boolean =>
  Number(headers['content-length']) > 0 || headers['transfer-encoding'] !== undefined;
