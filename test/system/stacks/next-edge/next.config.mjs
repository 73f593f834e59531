import { join } from 'node:path';

// The packages are installed in the parent folder.
export default {
  turbopack: { root: join(import.meta.dirname, '..') },
  experimental: { agentUpgrade: false },
};
