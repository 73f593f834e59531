import { checkString } from '../../contract/values.js';
import type { Operation } from '../../contract/operation.js';

/** The rows of the table of operations by which peers become members of a closed cluster. */
export const ADMISSION_OPERATIONS = [
  {
    name: 'invite',
    args: [],
    options: ['ttlMs', 'url'],
    about: 'makes a line by which one peer becomes a member: once, within ten minutes',
    access: 'administer',
    touches: 'trust',
    http: { method: 'POST', path: '/invitations' },
    run: ({ service }, _args, options) => ({ value: service.invite(options) }),
  },
  {
    name: 'join',
    args: ['invitation'],
    options: [],
    about: 'becomes a member of the cluster that has invited',
    access: 'administer',
    touches: 'trust',
    http: { method: 'POST', path: '/join' },
    run: async ({ service }, [line]) => {
      checkString(line, 'an invitation');
      return { value: await service.join(line) };
    },
  },
] as const satisfies readonly Operation[];
