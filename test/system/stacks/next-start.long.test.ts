import { testServers } from './next-servers.suite.ts';

testServers({ cacheComponents: false });
