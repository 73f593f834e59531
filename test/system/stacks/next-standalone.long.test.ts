import { testServers } from './next-servers.suite.js';

testServers({ cacheComponents: true, output: 'standalone' });
