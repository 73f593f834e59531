import * as z from 'zod';
import { pickOptions } from '../../contract/shared-options.ts';
import { defineArgument, VALIDITY_OPTION } from '../../contract/parameter-builders.ts';
import { LOGIN_FRAGMENT } from '../../contract/login-fragment.ts';
import { defineOperation, type Operation } from '../define-operation.ts';

const TOKEN_NAME = defineArgument({
  name: 'name',
  description: 'the name of a token: at most 40 characters',
  example: 'backup',
  schema: () => z.string(),
});

export const AUTH_OPERATIONS: readonly Operation[] = [
  defineOperation({
    name: 'createToken',
    summary:
      'creates a client token that is valid on all peers and returns its secret, which cannot be retrieved later',
    args: [TOKEN_NAME],
    options: { ...pickOptions('grants'), ttlMs: VALIDITY_OPTION },
    output: ({ reply, newToken }) => reply(newToken),
    access: 'admin',
    resource: 'trust',
    alwaysAudited: true,
    http: { method: 'POST', path: '/tokens/{name}' },
    uses: ['tokens'],
    handler: async ({ services }, [name], options) => ({
      value: await services.tokens().create(name, options),
    }),
  }),
  defineOperation({
    name: 'tokens',
    summary: 'lists the tokens that are not revoked, without their secrets',
    output: ({ reply, tokenInfo }) => reply(z.array(tokenInfo)),
    access: 'admin',
    resource: 'trust',
    http: { method: 'GET', path: '/tokens' },
    uses: ['tokens'],
    handler: ({ services }) => ({ value: services.tokens().list() }),
  }),
  defineOperation({
    name: 'revokeToken',
    summary:
      'revokes all tokens with the given name, or the token with the given id, and ends their sessions',
    args: [TOKEN_NAME],
    output: ({ reply, count }) => reply(z.strictObject({ count })),
    access: 'admin',
    resource: 'trust',
    alwaysAudited: true,
    http: { method: 'DELETE', path: '/tokens/{name}' },
    uses: ['tokens'],
    handler: async ({ services }, [name]) => ({ value: await services.tokens().revoke(name) }),
  }),
  defineOperation({
    name: 'consoleLink',
    summary:
      "returns the path of this peer's console. For a caller with a token, it logs a browser in once, with the caller's grants",
    output: ({ reply }) => {
      const ttlMs = z.number().nullable().describe('how long the link is valid, or null if it has no login');
      return reply(z.strictObject({ path: z.string(), ttlMs }));
    },
    access: 'read',
    resource: 'everything',
    uses: ['consolePath'],
    handler: ({ auth, services: { consolePath } }) => {
      const link = auth.authorizer?.createLoginLink();
      if (!link) return { value: { path: consolePath, ttlMs: null } };
      return { value: { path: consolePath + LOGIN_FRAGMENT + link.secret, ttlMs: link.ttlMs } };
    },
  }),
  defineOperation({
    name: 'whoami',
    summary: 'returns the token name and the grants of the caller',
    output: ({ reply, identity }) => {
      const now = z.number().describe('the time by which tokens and keys expire, in milliseconds since 1970');
      return reply(identity.extend({ now }));
    },
    access: 'read',
    resource: 'own',
    http: { method: 'GET', path: '/whoami' },
    uses: ['ephemeral'],
    handler: ({ auth, services }) => ({ value: { ...auth.identity, now: services.ephemeral.clock() } }),
  }),
];
