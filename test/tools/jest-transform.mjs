import swc from '@swc/jest';

/**
 * Jest runs each test file in a vm context, where every look at a global asks an interceptor: a simulated cluster spends
 * a fifth of its time on that. Those that no test replaces become constants of each module.
 */
const NAMES = [
  ...[
    'Array',
    'ArrayBuffer',
    'BigInt',
    'BigUint64Array',
    'Blob',
    'Boolean',
    'DataView',
    'Error',
    'Infinity',
    'JSON',
    'Map',
  ],
  ...[
    'Math',
    'Number',
    'Object',
    'Promise',
    'Set',
    'String',
    'Symbol',
    'Uint8Array',
    'Uint32Array',
    'WeakMap',
  ],
];
const PREFIX = `const { ${NAMES.join(', ')} } = globalThis; `;
const VERSION = '1';

/** In front of the first line, so that the lines keep their numbers. */
const prefixed = (result) => ({ ...result, code: PREFIX + result.code });

export default {
  createTransformer(options) {
    const compiler = swc.createTransformer(options);
    return {
      canInstrument: compiler.canInstrument,
      process: (...args) => prefixed(compiler.process(...args)),
      processAsync: async (...args) => prefixed(await compiler.processAsync(...args)),
      getCacheKey: (...args) => `${compiler.getCacheKey(...args)} ${VERSION} ${PREFIX}`,
    };
  },
};
