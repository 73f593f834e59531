// Outside the sandbox, an import of '@jest/globals' resolves to this module. run-file.mjs has set these globals.
export const { afterAll, afterEach, beforeAll, beforeEach, describe, expect, it, jest, test } = globalThis;
