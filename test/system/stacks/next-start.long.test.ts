import { testServers } from './next-servers.suite.js';

testServers({ cacheComponents: false });
