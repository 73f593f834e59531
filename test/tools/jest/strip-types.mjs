// Jest's sandbox loads modules itself, so it needs this transform. Only tests that mock a module run there.
import { stripTypeScriptTypes } from 'node:module';

export default {
  process: (source) => ({ code: stripTypeScriptTypes(source) }),
};
