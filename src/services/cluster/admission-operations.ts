import { checkString } from '../../contract/values.js';
import type { Operation } from '../../contract/operation.js';

/** The rows of the table of operations by which peers become members of a secure cluster. */
export const ADMISSION_OPERATIONS = [
  {
    name: 'invite',
    args: [],
    options: ['ttlMs', 'url'],
    about: 'creates an invitation that admits one peer, within ten minutes',
    access: 'admin',
    touches: 'trust',
    http: { method: 'POST', path: '/invitations' },
    run: ({ service }, _args, options) => ({ value: service.cluster.invite(options) }),
  },
  {
    name: 'join',
    args: ['invitation'],
    options: [],
    about: 'becomes a member of the cluster that has invited',
    access: 'admin',
    touches: 'trust',
    http: { method: 'POST', path: '/join' },
    run: async ({ service }, [invitation]) => {
      checkString(invitation, 'an invitation');
      return { value: await service.cluster.join(invitation) };
    },
  },
] as const satisfies readonly Operation[];
