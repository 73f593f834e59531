// A Jest config that replaces the sources with the package that is installed in `USER_PROJECT`.
import { join } from 'node:path';
import base from '../../../../jest.config.js';

const LIB = join(process.env.USER_PROJECT, 'node_modules/rumeur/dist/lib');

export default {
  ...base,
  rootDir: '../../../..',
  moduleNameMapper: {
    '^(\\.\\./)+src/index\\.ts$': join(LIB, 'index.js'),
    '^(\\.\\./)+src/client/connect\\.ts$': join(LIB, 'client.js'),
    // A suite that loads a peer or a client from the sources must fail.
    '/src/(node|client)/': 'import-from-the-entry-points-instead',
    ...base.moduleNameMapper,
  },
};
