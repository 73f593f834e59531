import { checkString } from '../../contract/values.js';
import type { Operation } from '../../contract/operation.js';

/** The rows of the table of operations that are about who may do what. */
export const TOKEN_OPERATIONS = [
  {
    name: 'createToken',
    args: ['name'],
    options: ['grants', 'ttlMs'],
    about: 'makes a token for clients, good at all peers, and tells it this once',
    access: 'admin',
    touches: 'trust',
    http: { method: 'POST', path: '/tokens/{name}' },
    run: async ({ service }, [name], options) => {
      checkString(name, 'the name of a token');
      return { value: await service.tokens().create(name, options) };
    },
  },
  {
    name: 'tokens',
    args: [],
    options: [],
    about: 'lists the tokens that are not revoked, without their secrets',
    access: 'admin',
    touches: 'trust',
    http: { method: 'GET', path: '/tokens' },
    run: ({ service }) => ({ value: service.tokens().list() }),
  },
  {
    name: 'revokeToken',
    args: ['name'],
    options: [],
    about: 'revokes all tokens of a name, or the one with this id, and ends their sessions',
    access: 'admin',
    touches: 'trust',
    http: { method: 'DELETE', path: '/tokens/{name}' },
    run: async ({ service }, [name]) => {
      checkString(name, 'the name or id of a token');
      return { value: await service.tokens().revoke(name) };
    },
  },
  {
    name: 'whoami',
    args: [],
    options: [],
    about: 'tells by which token the caller is known, and what that grants',
    access: 'read',
    touches: 'own',
    http: { method: 'GET', path: '/whoami' },
    run: ({ pass }) => ({ value: pass.identity }),
  },
] as const satisfies readonly Operation[];
